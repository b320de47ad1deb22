import { Behaviors } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

describe.each([
  ['plain', {}],
  ['bounded', { mailboxCapacity: 10 }],
  ['priority', { priority: () => 0 }],
])('unstashing with the mailbox type: %s', (_, options) => {
  // `a`, `b` and `c` are stashed, and another `a` waits in the mailbox. Each inner list is the calls of one handler.
  it.each<[(number | 'all')[][], string]>([
    [[[1, 1, 1]], 'abca'],
    [[[1, 0, 'all']], 'abca'],
    [[[2, 1, 1]], 'abca'],
    [[[1], [1], [1]], 'abca'],
    [[[1], [1, 1]], 'abca'],
    [[[2], [1]], 'acba'],
  ])(
    'given the unstash counts %j in successive handlers, delivers the messages in the order %s',
    async (handlers, expected) => {
      await using kit = ActorTestKit.create()
      let seen = ''
      const behavior = Behaviors.receive<string>((message, context) => {
        const stash = context.stash(3)
        if (message === 'begin') for (const each of 'abc') stash.stash(each)
        else seen += message
        for (const count of handlers[seen.length] ?? [])
          if (count === 'all') stash.unstashAll(Behaviors.same)
          else stash.unstash(count, Behaviors.same)
        return Behaviors.same
      })
      const ref = kit.spawn(behavior, 'stasher', options)
      ref.tell('begin')
      ref.tell('a')
      await kit.clock.advance(1)
      expect(seen).toBe(expected)
    },
  )
})
