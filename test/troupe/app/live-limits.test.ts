import { defineApp, entity } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { complaints, range } from './watched-store.ts'

const ledger = entity('ledger', {
  state: 0,
  schemas: { pay: [z.literal('secret-account')] },
  methods: { pay: (_, account: string) => account },
})
const room = entity('room', {
  state: { isBroken: false },
  methodTimeout: 1_000,
  schemas: {
    echo: [z.string()],
    hangs: [z.string().refine(() => new Promise(() => {}))],
  },
  methods: {
    breakRule: (self) => void (self.state.isBroken = true),
    pay: (self): Promise<string> => self.call(ledger, 'l').pay('wrong'),
  },
  queries: { echo: (_, text: string) => text.length, hangs: (_, text: string) => text },
  access: {
    echo(self) {
      if (self.state.isBroken) throw new Error('broken rule')
      return true
    },
    hangs: () => true,
    pay: () => true,
  },
})
const app = defineApp({ name: 'limits', entities: { room, ledger } })
const as = { id: 'ann' }
const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'none',
    (error) => error.code,
  )
const open = <T>(items: AsyncIterable<T>) => items[Symbol.asyncIterator]()

it('a query or watch fails with METHOD_TIMED_OUT when its argument validation hangs', async () => {
  await using t = await testApp(app)
  const attempts = [t.client.room('r').hangs(''), open(t.client.room.watch('r').hangs('')).next()]
  expect(await Promise.all(attempts.map(codeOf))).toEqual(['METHOD_TIMED_OUT', 'METHOD_TIMED_OUT'])
})

it('a node logs only ten errors when an access rule throws for 50 subscribers', async () => {
  const { logger, phrases } = complaints()
  await using t = await testApp(app, { logger })
  const watches = range(50).map(() => open(t.client.room.watch('r', { as }).echo('')))
  await Promise.all(watches.map((watch) => watch.next()))
  const codes = Promise.all(watches.map((watch) => codeOf(watch.next())))
  await t.client.room('r').breakRule()
  expect(new Set(await codes)).toEqual(new Set(['FORBIDDEN']))
  expect(phrases).toHaveLength(10)
})

it('a node logs only ten errors when a method throws in 50 calls from an end user', async () => {
  const { logger, phrases } = complaints()
  await using t = await testApp(app, { logger, nodes: 1 })
  await Promise.all(range(50).map(() => codeOf(t.client.room('r', { as }).pay())))
  expect(phrases).toEqual(range(10).map(() => 'method threw an unexpected error for a user'))
})

it("an entity refuses a watch beyond the per-user limit, but still accepts another user's watch", async () => {
  await using t = await testApp(app)
  const watch = (id: string) =>
    open(t.client.room.watch('r', { as: { id } }).echo('x'.repeat(16_000)))
  const watches = range(70).map(() => watch('eve'))
  const codes = await Promise.all(watches.map((each) => codeOf(each.next())))
  expect(codes.slice(62, 64)).toEqual(['none', 'TOO_MANY_SUBSCRIPTIONS'])
  expect(await codeOf(watch('ann').next())).toBe('none')
  await watches[0]!.return?.()
  await t.clock.advance(100)
  expect(await codeOf(watch('eve').next())).toBe('none')
})

it('when a nested call fails with INVALID_ARGUMENTS, the end user gets a plain Error that names the code in its message', async () => {
  await using t = await testApp(app)
  expect(await codeOf(t.client.room('r').pay())).toBe('INVALID_ARGUMENTS')
  await expect(t.client.room('r', { as }).pay()).rejects.toMatchObject({
    name: 'Error',
    message: expect.stringContaining('failed with INVALID_ARGUMENTS'),
  })
})
