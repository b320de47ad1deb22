import { inspect } from 'node:util'
import { expect, it } from 'vitest'
import { type RefTransport, RemoteRef } from './remote-ref.ts'

it('RemoteRef prints as its full actor address in both util.inspect and JSON.stringify', () => {
  const ref = new RemoteRef({} as RefTransport, { address: 'b:2551', uid: 'B' }, '/user/bank', 7)

  expect(inspect({ replyTo: ref })).toBe('{ replyTo: ActorRef(troupe://b:2551/user/bank#7) }')
  expect(JSON.stringify({ replyTo: ref })).toBe('{"replyTo":"troupe://b:2551/user/bank#7"}')
})
