import { defineApp, entity, type StreamEntry, type StreamOptions } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { streamEntries } from '../../../packages/troupe/src/client/stream-client.ts'
import { sleep } from './watched-store.ts'

type Entry = StreamEntry<string>

async function first<T>(entries: AsyncIterable<T>): Promise<T | undefined> {
  for await (const each of entries) return each
  return undefined
}

const basket = entity('basket', {
  state: {},
  streams: { added: {} as string },
  methods: {
    add(self, items: string) {
      for (const item of items) self.append('added', item)
      return first(self.stream('added'))
    },
    next: (self, options: StreamOptions) => first(self.stream('added', options)),
    open: (self) => void (self.state = {}),
    checkOut: (self) => self.delete(),
  },
  access: { added: () => true },
})
const app = defineApp({ name: 'shop', entities: { basket } })

describe.each(['client', 'user', 'follower', 'method'] as const)('a %s that resumes', (reader) => {
  it('continues after a cursor until the entity is deleted, and takes a number as a position in the current stream', async () => {
    await using t = await testApp(app, { nodes: 1, strict: false })
    const next = (after: string | number): Promise<Entry | undefined> => {
      if (reader === 'method') return t.client.basket('1').next({ after })
      const as = reader === 'user' && { as: { id: 'ann' } }
      return first(
        t.client.basket.stream('1', 'added', { after, follow: reader === 'follower', ...as }),
      )
    }
    const a = await t.client.basket('1').add('abc')
    const b = await next(a!.cursor)
    expect([b?.entry, (await next(b!.cursor))?.entry]).toEqual(['b', 'c'])

    await t.client.basket('1').checkOut()
    await t.client.basket('1').add('defg')

    await expect(next(b!.cursor)).rejects.toMatchObject({ code: 'STREAM_RESET' })
    await expect(next('no cursor')).rejects.toMatchObject({ code: 'INVALID_CURSOR' })
    for (const after of [2, '2']) expect(await next(after)).toMatchObject({ seq: 3, entry: 'f' })
  })
})

it('a follower resumes from a first entry that was read before its entity knew that it is stored', async () => {
  const store = memoryStore()
  const write = store.write.bind(store)
  await using t = await testApp(app, { nodes: 1, store })
  const { client } = t.nodes[0]
  await t.client.basket('1').open()
  store.write = (change) => write(change).then((outcome) => sleep(500).then(() => outcome))

  async function readAndFollow(): Promise<Entry | undefined> {
    const adding = client
      .basket('1')
      .add('a')
      .then(() => client.basket('1').add('b'))
    await sleep(100)
    const after = (await first(client.basket.stream('1', 'added')))!.cursor
    const next = await first(client.basket.stream('1', 'added', { after, follow: true }))
    return await adding.then(() => next)
  }

  expect(await t.run(readAndFollow())).toMatchObject({ entry: 'b' })
})

it("the entries of a page without an era get the era of the reader's cursor, or a cursor that is only a number", async () => {
  const read = async () => ({ entries: [{ seq: 2, at: 0, entry: 'b' }] })
  const cursorAfter = async (after: string) =>
    (await first(streamEntries(read, { type: 'basket', id: '1', name: 'added' }, { after })))
      ?.cursor

  expect([await cursorAfter('1:era'), await cursorAfter('1')]).toEqual(['2:era', '2'])
})
