import type { Link } from '@troupe/actor'
import { parseAddress } from '../node-address.ts'

/** A link whose peer has authenticated with a TLS certificate. */
export interface AttestedLink extends Link {
  /** Whether the peer's certificate is valid for `host`. */
  isAttestedAs(host: string): boolean
}

/** Whether the link's peer may claim `address`. Always true without certificates. */
export function mayClaimAddress(link: Link, address: string): boolean {
  if (!('isAttestedAs' in link)) return true
  return (link as AttestedLink).isAttestedAs(parseAddress(address).host)
}
