// The `setup-feed` fixture: the request with which a node in `setup` opens a feed, without its reply ref.
import type { FeedRequest } from '../../packages/troupe/src/record/feed-protocol.ts'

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
