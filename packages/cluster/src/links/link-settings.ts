import { clusterError } from '../errors.ts'
import { LargePaths } from './large-paths.ts'
import { CONFIRM_EVERY_MS } from './link-pulse.ts'
import { type MessageType, MessageTypes } from '../serialization/message-types.ts'
import { FEATURES, type FeatureName, FRAME_BYTES_MAX, ROOM_FOR_NAMES } from './protocol.ts'

/** Settings of a node's links; all bounds are per stream and peer. */
export interface LinkSettings {
  /** Most messages that wait for a link to open or to take more; a further one is dropped (LinkQueueFull). */
  readonly linkQueueMax: number
  /**
   * Most bytes that messages which wait here, and those handed to the link and not yet taken by the
   * host, may have together; a message that does not fit is dropped (LinkQueueFull).
   */
  readonly linkBytesMax: number
  /** Bytes handed to the link and not yet taken by the host, beyond which messages wait here. */
  readonly linkBufferBytesMax: number
  /** Largest message of a user in bytes; a larger one is dropped (MessageTooLarge). */
  readonly messageBytesMax: number
  /**
   * Paths of actors whose messages go over a stream of their own, so that they delay no others:
   * `/user/reports`, `/user/*` for one name, `/user/pictures/**` for all below. Must be the same on all
   * nodes. There is no order between a message to one of them and messages to others.
   */
  readonly largeMessagePaths: readonly string[]
  /** Largest message to one of `largeMessagePaths`, in bytes. */
  readonly largeMessageBytesMax: number
  /** A batch is sent at the latest when it has this many bytes. */
  readonly batchBytes: number
  /** How long connecting and proving identities may take, in milliseconds. */
  readonly handshakeTimeoutMs: number
  /** How long a peer that has opened a link to us may take to prove who it is, in milliseconds. */
  readonly helloTimeoutMs: number
  /** Pause before a link that could not be opened is tried again, in milliseconds. */
  readonly reconnectMs: number
  /**
   * A link on which the other end has confirmed nothing for this long, although something was sent, is
   * given up and opened again, in milliseconds. No message may take longer on its way.
   */
  readonly linkSilenceMs: number
  /** A link of the ordinary or large stream that was not used for this long is closed, in milliseconds. */
  readonly idleStreamMs: number
  /**
   * Where frames come and go in turn, each sooner than this, the process does not sleep until the next one, in
   * milliseconds. Answers come sooner, and the processor is busy meanwhile. Default 0: it sleeps.
   */
  readonly busyPollMs: number
  /** A node that has not acknowledged a watch message for this long is given up, in milliseconds. */
  readonly watchGiveUpMs: number
  /** How long a node that shuts down waits for the host to take what its links still have, in milliseconds. */
  readonly shutdownFlushMs: number
  /** What is known of messages of users by their `type`: validators and codecs. Default: nothing. */
  readonly messageTypes: readonly MessageType[]
  /** Optional abilities of the protocol that this node neither offers nor uses. Default: none. */
  readonly disabledFeatures: readonly FeatureName[]
  /**
   * Accept nodes that know the secret but do not seal their frames (feature `FrameMac`), to change from
   * one to the other while the cluster runs. Default: false, they are refused.
   */
  readonly tolerateUnsealedFrames: boolean
}

export const defaultLinkSettings: LinkSettings = {
  linkQueueMax: 10_000,
  linkBytesMax: 2 * 1_024 * 1_024,
  linkBufferBytesMax: 1_024 * 1_024,
  messageBytesMax: 256 * 1_024,
  largeMessagePaths: [],
  largeMessageBytesMax: 2 * 1_024 * 1_024,
  batchBytes: 64 * 1_024,
  handshakeTimeoutMs: 5_000,
  helloTimeoutMs: 2_000,
  reconnectMs: 1_000,
  linkSilenceMs: 15_000,
  idleStreamMs: 300_000,
  busyPollMs: 0,
  watchGiveUpMs: 21_600_000,
  shutdownFlushMs: 1_000,
  messageTypes: [],
  disabledFeatures: [],
  tolerateUnsealedFrames: false,
}

/** Refuses what cannot work (INVALID_SETTING); that numbers are above 0 was checked before. */
export function checkLinkSettings(settings: LinkSettings): void {
  const { messageBytesMax, largeMessageBytesMax, batchBytes, linkBytesMax } = settings
  if (messageBytesMax + batchBytes > FRAME_BYTES_MAX / 2) {
    throw clusterError(
      'INVALID_SETTING',
      `messageBytesMax and batchBytes together must be at most ${FRAME_BYTES_MAX / 2}, half of the largest frame`,
    )
  }
  const largest = FRAME_BYTES_MAX - ROOM_FOR_NAMES - batchBytes
  if (largeMessageBytesMax > largest) {
    throw clusterError(
      'INVALID_SETTING',
      `largeMessageBytesMax must be at most ${largest} to fit into a frame; got ${largeMessageBytesMax}`,
    )
  }
  if (settings.linkBufferBytesMax > linkBytesMax) {
    throw clusterError(
      'INVALID_SETTING',
      `linkBufferBytesMax must be at most linkBytesMax (${linkBytesMax}), which counts the same bytes`,
    )
  }
  if (settings.linkSilenceMs < 2 * CONFIRM_EVERY_MS) {
    throw clusterError(
      'INVALID_SETTING',
      `linkSilenceMs must be at least ${2 * CONFIRM_EVERY_MS}: nodes confirm every ${CONFIRM_EVERY_MS} ms; got ${settings.linkSilenceMs}`,
    )
  }
  for (const name of settings.disabledFeatures) {
    if (FEATURES[name] === undefined) {
      throw clusterError(
        'INVALID_SETTING',
        `disabledFeatures: expected some of ${Object.keys(FEATURES).join(', ')}, got ${JSON.stringify(name)}`,
      )
    }
  }
  // Both throw for what makes no sense.
  void new LargePaths(settings.largeMessagePaths)
  void new MessageTypes(settings.messageTypes)
}
