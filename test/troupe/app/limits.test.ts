import { defineApp, entity } from 'troupe'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { range } from './watched-store.ts'

it('an entity can have 100,000 tags, and a call that exceeds the limit fails and changes nothing', async () => {
  const post = entity('post', {
    state: 0,
    tags: (count) => range(count).map(String),
    methods: { tag: (self, count: number) => void (self.state = count), get: (self) => self.state },
  })
  await using t = await testApp(defineApp({ name: 'blog', entities: { post } }), { nodes: 1 })
  const tagged = async (tag: string) => {
    const ids = []
    for await (const id of t.client.post.list({ tag })) ids.push(id)
    return ids
  }
  await t.client.post('a').tag(100_000)

  await expect(t.client.post('a').tag(100_001)).rejects.toMatchObject({
    code: 'VALUE_TOO_LARGE',
    message: expect.stringContaining('more than 100000 tags'),
  })
  expect(await t.client.post('a').get()).toBe(100_000)
  expect([await tagged('99999'), await tagged('100000')]).toEqual([['a'], []])
})

it(
  "calls beyond an entity's limit of 64 MiB of queued arguments are delayed, and each is then applied once",
  { tags: 'long' },
  async () => {
    let open = () => {}
    const gate = new Promise<void>((resolve) => (open = resolve))
    const file = entity('file', {
      state: 0,
      methods: { hold: () => gate, upload: (self, _text: string) => ++self.state },
    })
    await using t = await testApp(defineApp({ name: 'files', entities: { file } }), { nodes: 1 })
    const a = t.nodes[0].client.file('a')
    const text = 'x'.repeat(1024 * 1024 - 100)
    const calls = Promise.all([a.hold(), ...range(70).map(() => a.upload(text))])
    await t.clock.advance('1s')

    expect(await t.inspect('file', 'a')).toMatchObject({ waitingCalls: 65 })
    open()
    await t.clock.advance('10s')
    expect(new Set((await calls).slice(1))).toEqual(new Set(range(70).map((i) => i + 1)))
  },
)
