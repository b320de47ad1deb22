import { type Client, defineApp, entity } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { withMethods } from '../../../packages/troupe/src/store/open-store.ts'
import { all } from './conformance/backend.ts'
import { sleep } from './watched-store.ts'

const card = entity('card', {
  state: 0,
  streams: { edits: 0 },
  indexes: { byCount: (count) => [count] },
  methods: { edit: (self) => self.append('edits', ++self.state) },
  queries: { get: (self) => self.state },
})
const deck = entity('deck', {
  state: 0,
  methods: { edit: (self) => self.call(card, 'a', { as: undefined }).edit() },
})
const app = defineApp({ name: 'cards', entities: { card, deck } })

it('list() and stream() honor their timeout while the store is slow, and find() rejects if its signal is aborted', async () => {
  const inner = memoryStore()
  let isSlow = false
  const slowly = async <T>(read: Promise<T>) => (isSlow && (await sleep(2_000)), read)
  const store = withMethods(inner, {
    ids: (query) => slowly(inner.ids(query)),
    peek: (id) => slowly(inner.peek!(id)),
  })
  await using t = await testApp(app, { nodes: 1, store })
  const cards = t.client.card
  await cards('a').edit()
  isSlow = true

  expect(await all(cards.list({ timeout: '3s' }))).toEqual(['a'])
  for (const read of [cards.list({ timeout: '1s' }), cards.stream('a', 'edits', { timeout: '1s' })])
    await expect(all<unknown>(read)).rejects.toMatchObject({ code: 'CALL_TIMED_OUT' })
  const signal = AbortSignal.abort('left')
  await expect(all(cards.find('byCount', [7], { signal }))).rejects.toBe('left')
  await expect(all(cards.list({ timeout: 0 }))).rejects.toThrow('timeout must be')
  await expect(all(cards.list({ signal: {} as never }))).rejects.toThrow('signal must be')
  await expect(all(cards.stream('a', 'edits', { follow: true, timeout: 1 }))).rejects.toThrow(
    'follow has no timeout',
  )
})

it.each<[string, (client: Client<typeof app.entities>) => Promise<unknown>]>([
  ['a call', (client) => client.card('a', { as: undefined }).edit()],
  ['a query', (client) => client.card('a', { as: undefined }).get()],
  ['a nested call', (client) => client.deck('a').edit()],
  ['a stream', (client) => all(client.card.stream('a', 'edits', { as: undefined }))],
  ['a follow', (client) => all(client.card.stream('a', 'edits', { as: undefined, follow: true }))],
  ['a watch', (client) => all(client.card.watch('a', { as: undefined }).get())],
])('%s with an explicit `as: undefined` fails, and changes nothing', async (_, use) => {
  await using t = await testApp(app, { nodes: 1, strict: false })
  await t.client.card('a', { timeout: undefined }).edit()

  await expect(use(t.client)).rejects.toMatchObject({
    code: 'UNAUTHENTICATED',
    message: expect.stringContaining('the option as is undefined'),
  })
  expect(await t.client.card('a').get()).toBe(1)
})
