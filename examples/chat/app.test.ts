import { testApp } from 'troupe/test'
import { expect, it, onTestFinished } from 'vitest'
import app from './app.ts'
import { findUser, signIn } from './sessions.ts'

// With `as`, a call is made as that user, and the access rules apply.
const ann = { as: { id: 'ann' } }
const bob = { as: { id: 'bob' } }
const eve = { as: { id: 'eve' } }
const FORBIDDEN = { code: 'FORBIDDEN' }

/** Three nodes on virtual time. Ann has created the room "tea" and invited Bob. */
async function chat() {
  const t = await testApp(app)
  onTestFinished(() => t.stop())
  const { room } = t.client
  await room('tea', ann).join()
  await room('tea', ann).invite('bob')
  return { t, room }
}

/** Returns a function that waits for the next value of a subscription. */
function reader<T>(values: AsyncIterable<T>): () => Promise<T> {
  const iterator = values[Symbol.asyncIterator]()
  return async () => (await iterator.next()).value
}

it('a chat room rejects uninvited users, and does not let an ordinary member remove the owner', async () => {
  const { room } = await chat()
  await room('tea', bob).join()

  await expect(room('tea', eve).join()).rejects.toMatchObject(FORBIDDEN)
  await expect(room('tea', eve).post('hi')).rejects.toMatchObject(FORBIDDEN)
  await expect(reader(room.stream('tea', 'messages', eve))()).rejects.toMatchObject(FORBIDDEN)
  await expect(room('tea', bob).remove('ann')).rejects.toMatchObject(FORBIDDEN)
  expect(await room('tea', bob).people()).toMatchObject({ owner: 'ann', members: ['ann', 'bob'] })
})

it('a chat room rejects a blank message', async () => {
  const { room } = await chat()
  await expect(room('tea', ann).post(' ')).rejects.toMatchObject({ code: 'INVALID_ARGUMENTS' })
})

it("a chat room's message stream pages back through the history with the `last` and `before` options", async () => {
  const { room } = await chat()
  for (let n = 1; n <= 60; n++) await room('tea', ann).post(`message ${n}`)
  async function history(before?: number) {
    const texts = []
    for await (const { entry } of room.stream('tea', 'messages', { ...bob, last: 50, before }))
      texts.push(entry.text)
    return [texts[0], texts.at(-1)]
  }

  expect(await history()).toEqual(['message 11', 'message 60'])
  expect(await history(11)).toEqual(['message 1', 'message 10'])
})

it('a chat room subscriber receives the next message after all nodes crash and restart', async () => {
  const { t, room } = await chat()
  const next = reader(room.stream('tea', 'messages', { ...bob, follow: true }))
  await room('tea', ann).post('before')
  expect(await next()).toMatchObject({ seq: 1, entry: { from: 'ann', text: 'before' } })

  await t.restart()
  await room('tea', ann).post('after')
  expect(await next()).toMatchObject({ seq: 2, entry: { from: 'ann', text: 'after' } })
})

it("a removed member's stream fails with FORBIDDEN instead of delivering later messages", async () => {
  const { room } = await chat()
  const next = reader(room.stream('tea', 'messages', { ...bob, follow: true }))
  await room('tea', ann).post('welcome')
  await next()

  await room('tea', ann).remove('bob')
  await room('tea', ann).post('a secret')
  await expect(next()).rejects.toMatchObject(FORBIDDEN)
})

it("a chat room shows a member as online only while that member's subscription is open", async () => {
  const { t, room } = await chat()
  const page = new AbortController()
  await reader(room.watch('tea', { ...bob, signal: page.signal }).people())()
  expect(await room('tea', ann).people()).toMatchObject({ online: ['bob'] })

  page.abort()
  await t.clock.advance('1s')
  expect(await room('tea', ann).people()).toMatchObject({ online: [] })
})

it('findUser accepts a new session token, and rejects an unknown token or one that is over a week old', async () => {
  const { t } = await chat()
  const token = await signIn(t.client, 'ann')
  expect(await findUser(t.client, token)).toEqual({ id: 'ann' })
  expect(await findUser(t.client, 'ann')).toBeUndefined()

  await t.clock.advance('8d')
  expect(await findUser(t.client, token)).toBeUndefined()
})
