import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { type Digest, digestOf, isSameDigest, looksNewer } from './digest.ts'
import { seenFromBrief } from './gossip-codec.ts'
import { type Gossip, joined, seenBy, withSeen } from './gossip.ts'

/**
 * What a node believes after a message from another one, and what it answers.
 *
 * A round begins with a digest, so that a whole view travels only when it is news to somebody: equal
 * digests add up who has seen the view; otherwise who seems to know more sends all. It ends when both
 * have the same view and know it of each other.
 */
export interface Learned {
  /** The very view there was, if it is no other. */
  readonly view: Gossip
  readonly answer?: 'Gossip' | 'Status'
}

/** The other side has a view with this digest, and these bits say who has seen it. `own`: the digest of ours. */
export function afterStatus(ours: Gossip, own: Digest, digest: Digest, seen: Uint8Array): Learned {
  if (isSameDigest(digest, own)) {
    if (seen.length === 0 && ours.seen.size === ours.members.size) return { view: ours }
    const theirs = seenFromBrief(ours, seen)
    if (theirs !== undefined) return afterSame(ours, theirs)
  }
  return { view: ours, answer: looksNewer(digest, own) ? 'Status' : 'Gossip' }
}

/** The other side has sent its whole view to `self`. */
export function afterGossip(ours: Gossip, theirs: Gossip, self: UniqueAddress): Learned {
  const key = nodeKey(self)
  // Who is exiting does not mark views as seen: that would let it be removed before it is done.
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
 * Both have the same view. What we know of who has seen it may be news to the other side: it would go
 * on to send us what we have, as long as we are the one of whom it does not know.
 */
function afterSame(ours: Gossip, theirs: ReadonlySet<string>): Learned {
  const view = withSeen(ours, theirs)
  return theirs.size === view.seen.size ? { view } : { view, answer: 'Status' }
}
