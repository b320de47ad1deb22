import { type ActorRef, Behaviors } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { expect, it } from 'vitest'
import { sleep } from './sleep.ts'

it.each([
  ['DropNew', 'busy piped one failed'],
  ['DropOldest', 'busy piped adapted failed'],
] as const)(
  'a full mailbox (overflow: %s) still accepts the results of pipeToSelf and context.ask, but not extra messages from adapters',
  async (overflow, expected) => {
    const kit = ActorTestKit.create()
    const silent = kit.createProbe<string>().ref
    const seen: string[] = []
    let adapter!: ActorRef<string>
    const behavior = Behaviors.setup<string>((context) => {
      adapter = context.messageAdapter(String)
      context.pipeToSelf(sleep(kit.system, 10), () => 'piped', String)
      context.ask(
        silent,
        () => 'Get',
        { timeoutMs: 50 },
        String,
        () => 'failed',
      )
      return Behaviors.receive(async (message) => {
        seen.push(message)
        await sleep(kit.system, 100)
        return Behaviors.same
      })
    })
    const ref = kit.spawn(behavior, 'order', { mailboxCapacity: 2, overflow })
    ref.tell('busy')
    await kit.clock.advance(20)
    ref.tell('one')
    adapter.tell('adapted')
    await kit.clock.advance('1s')
    expect([seen.join(' '), kit.system.deadLetters.total]).toEqual([expected, 1])
  },
)
