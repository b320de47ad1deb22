import type { UniqueAddress } from '../node-address.ts'
import type { Identity } from './handshake.ts'
import type { LinkSettings } from '../links/link-settings.ts'
import { ALL_FEATURES, FEATURES } from '../links/protocol.ts'

/** The cluster name and secrets with which a node authenticates. */
export interface Credentials {
  readonly cluster: string
  /** The secrets, if any, with the current one first. */
  readonly secrets: readonly Uint8Array[]
  /** Whether links use TLS or stay within the process, so that frames need no MAC. */
  readonly isPrivate: boolean
}

/** Builds the identity that a node presents in handshakes. */
export function identityOf(
  { cluster, secrets, isPrivate }: Credentials,
  self: UniqueAddress,
  { tolerateUnsealedFrames }: LinkSettings,
): Identity {
  const mayBeSealed = secrets.length > 0 && !isPrivate
  const features = ALL_FEATURES & ~(mayBeSealed ? 0 : FEATURES.FrameMac)
  return { cluster, self, secrets, features, toleratesUnsealed: tolerateUnsealedFrames }
}
