import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { type Digest, digestOf, isSameDigest, looksNewer } from './digest.ts'
import { decodeSeen } from './gossip-codec.ts'
import { type Gossip, pruneAndMerge, markSeenBy, withSeen } from './gossip.ts'

/**
 * A node's view after a gossip message, and the reply to send.
 *
 * An exchange begins with a digest, so that whole views are sent only when they differ. With equal digests, the nodes
 * merge their `seen` sets; otherwise the node that seems newer sends its view. The exchange ends when both know that
 * they have the same view.
 */
export interface GossipOutcome {
  /** The resulting view; the same object if nothing changed. */
  readonly view: Gossip
  readonly reply?: 'Gossip' | 'Status'
}

/** Handles a peer's `digest` and `seen` bits. `own` is the digest of the local view. */
export function receiveStatus(
  ours: Gossip,
  own: Digest,
  digest: Digest,
  seen: Uint8Array,
): GossipOutcome {
  if (isSameDigest(digest, own)) {
    if (seen.length === 0 && ours.seen.size === ours.members.size) return { view: ours }
    const theirs = decodeSeen(ours, seen)
    if (theirs !== undefined) return mergeSeen(ours, theirs)
  }
  return { view: ours, reply: looksNewer(digest, own) ? 'Status' : 'Gossip' }
}

/** Handles a whole view received from a peer. */
export function receiveGossip(ours: Gossip, theirs: Gossip, self: UniqueAddress): GossipOutcome {
  const key = nodeKey(self)
  // An Exiting node does not mark views as seen, which could get it removed before it has finished.
  const isExiting = ours.members.get(key)?.status === 'Exiting'
  const marked = (view: Gossip): Gossip => (isExiting ? view : markSeenBy(view, self))
  switch (theirs.version.compareTo(ours.version)) {
    case 'Same':
      if (isSameDigest(digestOf(theirs), digestOf(ours))) return mergeSeen(ours, theirs.seen)
      return { view: marked(pruneAndMerge(ours, theirs)), reply: 'Gossip' }
    case 'Before':
      return { view: ours, reply: 'Gossip' }
    case 'After':
      return theirs.seen.has(key)
        ? { view: marked(theirs) }
        : { view: marked(theirs), reply: 'Status' }
    case 'Concurrent':
      return { view: marked(pruneAndMerge(ours, theirs)), reply: 'Gossip' }
  }
}

/**
 * Merges the `seen` sets of equal views. Replies if the peer's set is incomplete, or the peer would keep gossiping to
 * this node.
 */
function mergeSeen(ours: Gossip, theirs: ReadonlySet<string>): GossipOutcome {
  const view = withSeen(ours, theirs)
  return theirs.size === view.seen.size ? { view } : { view, reply: 'Status' }
}
