import { type ActorRef, type ActorSystem, Behaviors, request } from '@troupe/actor'
import type { EntityRef } from '@troupe/sharding'
import { ActorTestKit } from '@troupe/testkit'
import { expect, expectTypeOf, test } from 'vitest'

type Command =
  | { readonly type: 'Get'; readonly currency?: string; readonly replyTo: ActorRef<number> }
  | { readonly type: 'Tag'; readonly tags: string[]; readonly replyTo: ActorRef<'Ok' | 'Full'> }
  | { readonly type: 'Close'; readonly replyTo?: ActorRef<boolean> }
  | { readonly type: 'Add'; readonly amount: number }
  | 'Tick'

test('request() adds replyTo to a copy of the message, and resolves with the reply', async () => {
  const probe = ActorTestKit.create().createProbe<Extract<Command, { type: 'Get' }>>()
  const reply = request(probe.ref, Object.freeze({ type: 'Get', currency: 'EUR' }))
  const { replyTo, ...fields } = await probe.receiveMessage()
  replyTo.tell(7)
  expect([fields, await reply]).toEqual([{ type: 'Get', currency: 'EUR' }, 7])
})

test.each([
  [undefined, 10_000],
  [{ timeoutMs: 50 }, 50],
])('request() with the options %j times out after %i ms', async (options, timeoutMs) => {
  const kit = ActorTestKit.create()
  let error: unknown
  request(kit.createProbe<Command>().ref, { type: 'Get' }, options).catch((each) => (error = each))
  await kit.clock.advance(timeoutMs - 1)
  expect(error).toBeUndefined()
  await kit.clock.advance(2)
  expect(error).toMatchObject({ code: 'ASK_TIMED_OUT' })
})

test('request() rejects if its signal is aborted or the message is not an object', async () => {
  const { ref } = ActorTestKit.create().createProbe<Command>()
  const signal = AbortSignal.abort('cancelled')
  await expect(request(ref, { type: 'Get' }, { signal })).rejects.toBe('cancelled')
  for (const message of ['Get', null, [], () => ({ type: 'Get' })]) {
    await expect(request(ref, message as never)).rejects.toThrow('needs a message object')
  }
})

test('request() resends the message as first passed after a timeout, even if the caller has since modified the object', async () => {
  const kit = ActorTestKit.create()
  const probe = kit.createProbe<Extract<Command, { type: 'Get' }>>()
  const message = { type: 'Get' as const, currency: 'EUR' }
  const reply = request(probe.ref, message, { timeoutMs: 100, attempts: 3 })
  message.currency = 'USD'
  await probe.receiveMessage()
  await kit.clock.advance(101)
  const { replyTo, currency } = await probe.receiveMessage()
  replyTo.tell(7)
  expect([currency, await reply]).toEqual(['EUR', 7])
})

test.each([
  [undefined, 1],
  [1, 1],
  [3, 3],
])('request() with attempts: %s gives up after %i attempts', async (attempts, expected) => {
  const kit = ActorTestKit.create()
  let count = 0
  const silent = kit.spawn(Behaviors.receive<Command>(() => (count++, Behaviors.same)))
  const failure = request(silent, { type: 'Get' }, { timeoutMs: 100, attempts }).catch((e) => e)
  await kit.clock.advance(1_000)
  expect([count, await failure]).toMatchObject([expected, { code: 'ASK_TIMED_OUT' }])
})

test.each([0, -1, 1.5, NaN, Infinity, '2', null])(
  'request() rejects an invalid number of attempts: %s',
  async (attempts) => {
    const probe = ActorTestKit.create().createProbe<Command>()
    await expect(request(probe.ref, { type: 'Get' }, { attempts } as never)).rejects.toMatchObject({
      code: 'INVALID_SETTING',
      message: `attempts must be a whole number >= 1, got ${attempts}`,
    })
  },
)

declare const actor: ActorRef<Command>
declare const system: ActorSystem<Command>
declare const entity: EntityRef<Command>
declare const client: Pick<EntityRef<Command>, 'tell' | 'ask'>
declare const untagged: ActorRef<{ text: string; replyTo: ActorRef<Date> }>
declare const byKind: ActorRef<
  | { kind: 'Map'; map: (n: number) => number; replyTo: ActorRef<number> }
  | { kind: 'Name'; replyTo: ActorRef<string> }
>
declare const sink: ActorRef<{ type: 'Add' }>
declare const either: { type: 'Get' } | { type: 'Close' }

/** Checked by the compiler, and never run. */
export async function types(): Promise<void> {
  expectTypeOf(await request(actor, { type: 'Get' })).toEqualTypeOf<number>()
  expectTypeOf(await request(system, { type: 'Get', currency: 'EUR' })).toEqualTypeOf<number>()
  expectTypeOf(await request(entity, { type: 'Tag', tags: ['a'] })).toEqualTypeOf<'Ok' | 'Full'>()
  expectTypeOf(await request(client, { type: 'Close' })).toEqualTypeOf<boolean>()
  expectTypeOf(await request(untagged, { text: 'today' })).toEqualTypeOf<Date>()
  expectTypeOf(await request(actor, either)).toEqualTypeOf<number | boolean>()
  expectTypeOf(await request(byKind, { kind: 'Map', map: (n) => n + 1 })).toEqualTypeOf<number>()
  // @ts-expect-error The message has no replyTo.
  await request(actor, { type: 'Add', amount: 1 })
  // @ts-expect-error No message has a replyTo.
  await request(sink, { type: 'Add' })
  // @ts-expect-error A field is missing.
  await request(entity, { type: 'Tag' })
  // @ts-expect-error A field has the wrong type.
  await request(entity, { type: 'Tag', tags: 'a' })
  // @ts-expect-error An optional field is misspelled.
  await request(client, { type: 'Get', curency: 'EUR' })
  // @ts-expect-error The caller does not pass replyTo.
  await request(actor, { type: 'Get', replyTo: system.ignoreRef })
}
