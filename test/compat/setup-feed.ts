// The `setup-feed` fixture: the request with which a node in `setup` opens a feed, without its reply ref, and
// the field that marks the call of an actor's setup.
import type { FeedRequest } from '../../packages/troupe/src/record/feed-protocol.ts'
import type { Call } from '../../packages/troupe/src/record/protocol.ts'

export const SETUP_FEED: Omit<FeedRequest, 'replyTo'> = {
  type: 'Feed',
  node: 'a',
  isSetup: true,
  feed: 1,
  number: 1,
  ack: 0,
  wantsReply: true,
  add: [],
  remove: [],
}

export const SETUP_CALL: Partial<Call> = { type: 'Call', caller: 'a', isActorSetup: true }
