import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { type Digest, digestOf, isSameDigest, looksNewer } from './digest.ts'
import { seenFromBrief } from './gossip-codec.ts'
import { type Gossip, joined, seenBy, withSeen } from './gossip.ts'

/**
 * A node's view after a gossip message, and the reply to send.
 *
 * An exchange begins with a digest, so that whole views are sent only when they differ. With equal digests, the nodes
 * merge their `seen` sets; otherwise the node that seems newer sends its view. The exchange ends when both know that
 * they have the same view.
 */
export interface Learned {
  /** The resulting view; the same object if nothing changed. */
  readonly view: Gossip
  readonly answer?: 'Gossip' | 'Status'
}

/** Handles a peer's `digest` and `seen` bits. `own` is the digest of the local view. */
export function afterStatus(ours: Gossip, own: Digest, digest: Digest, seen: Uint8Array): Learned {
  if (isSameDigest(digest, own)) {
    if (seen.length === 0 && ours.seen.size === ours.members.size) return { view: ours }
    const theirs = seenFromBrief(ours, seen)
    if (theirs !== undefined) return afterSame(ours, theirs)
  }
  return { view: ours, answer: looksNewer(digest, own) ? 'Status' : 'Gossip' }
}

/** Handles a whole view received from a peer. */
export function afterGossip(ours: Gossip, theirs: Gossip, self: UniqueAddress): Learned {
  const key = nodeKey(self)
  // An Exiting node does not mark views as seen, which could get it removed before it has finished.
  const isExiting = ours.members.get(key)?.status === 'Exiting'
  const marked = (view: Gossip): Gossip => (isExiting ? view : seenBy(view, self))
  switch (theirs.version.compareTo(ours.version)) {
    case 'Same':
      if (isSameDigest(digestOf(theirs), digestOf(ours))) return afterSame(ours, theirs.seen)
      return { view: marked(joined(ours, theirs)), answer: 'Gossip' }
    case 'Before':
      return { view: ours, answer: 'Gossip' }
    case 'After':
      return theirs.seen.has(key)
        ? { view: marked(theirs) }
        : { view: marked(theirs), answer: 'Status' }
    case 'Concurrent':
      return { view: marked(joined(ours, theirs)), answer: 'Gossip' }
  }
}

/**
 * Merges the `seen` sets of equal views. Replies if the peer's set is incomplete, or the peer would keep gossiping to
 * this node.
 */
function afterSame(ours: Gossip, theirs: ReadonlySet<string>): Learned {
  const view = withSeen(ours, theirs)
  return theirs.size === view.seen.size ? { view } : { view, answer: 'Status' }
}
