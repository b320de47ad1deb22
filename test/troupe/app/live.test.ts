import { defineApp, entity, UserError, type View } from 'troupe'
import { testApp, type Harness } from 'troupe/test'
import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import { all } from './conformance/backend.ts'
import { complaints, range, sleep, watchedStore } from './watched-store.ts'

const isMember = (self: View<{ members: string[] }>) => self.state.members.includes(self.caller.id)
let evaluations = 0

const room = entity('room', {
  state: { members: [] as string[], topic: '', seen: new Map<string, Date>() },
  caller: {} as { id: string; name?: string },
  streams: { messages: {} as { from: string; text: string }, audit: '' },
  schemas: { post: [z.string().max(20)], starts: [z.string().trim()] },
  methods: {
    invite: (self, user: string) => void self.state.members.push(user),
    kick: (self, user: string) =>
      void (self.state.members = self.state.members.filter((id) => id !== user)),
    leave(self) {
      self.state.members = self.state.members.filter((id) => id !== self.caller.id)
      return 'bye'
    },
    post: (self, text: string) =>
      self.append('messages', { from: self.hasCaller ? self.caller.id : '', text }),
    fill(self, count: number) {
      for (const i of range(count)) self.append('messages', { from: '', text: `${i}` })
    },
    trim: (self, upTo: number) => self.trim('messages', upTo),
    async rename(self, topic: string, ms = 0) {
      self.state.topic = topic
      self.state.seen.set(topic, new Date(0))
      if (ms > 0) await sleep(ms)
    },
    relay: (self): Promise<unknown> => self.call(room, 'other').leave(),
    remove: (self) => self.delete(),
  },
  queries: {
    topic: (self) => (evaluations++, self.state.topic),
    starts: (self, prefix: string) => self.state.members.filter((id) => id.startsWith(prefix)),
    me: (self) => `${self.caller.name} in ${self.state.topic}`,
    online: (self) => self.watchers.map((user) => user.id),
    checked(self) {
      if (self.state.topic === 'bad') throw new UserError('BAD')
      return self.state.topic
    },
    mutate(self, how: number) {
      const { members, seen } = self.state
      return [() => members.push('x'), () => seen.clear(), () => seen.get('a')!.setTime(5)][how]!()
    },
  },
  access: {
    post: (self, text: string) => isMember(self) && text !== 'spam',
    leave: isMember,
    relay: isMember,
    topic: isMember,
    me: isMember,
    online: isMember,
    messages: isMember,
    starts: (_, prefix: string) => prefix === 'a',
    checked: (() => Promise.resolve(true)) as never,
  },
})
const nodes: RunningNode[] = []
const app = defineApp({
  name: 'chat',
  entities: { room },
  setup: (node) => void nodes.push(node as never),
})
const [ann, bob] = [
  { id: 'ann', name: 'Ann' },
  { id: 'bob', name: 'Bob' },
]
const codeOf = (promise: Promise<unknown>) =>
  promise.then(
    () => 'none',
    (error) => error.code,
  )

/** Collects in the background. The last item is the code of an error. */
function collect<T>(items: AsyncIterable<T>, pick: (item: T) => unknown = (item) => item) {
  const seen: unknown[] = []
  const loop = async () => {
    for await (const item of items) seen.push(pick(item))
  }
  loop().catch((error) => seen.push(error.code))
  return seen
}
const seqOf = ({ seq }: { seq: number }) => seq
const from = (first: number, last: number) => range(last - first + 1).map((i) => first + i)

async function nodesOf(t: Harness<typeof app.entities>) {
  const { node } = await t.inspect('room', 'r')
  const others = t.nodes.filter(({ name }) => name !== node)
  return { owner: t.nodes.find(({ name }) => name === node)!, one: others[0]!, two: others[1]! }
}

describe('a query', () => {
  it('returns the last durable state without waiting while a method runs or a write is in flight', async () => {
    let delayMs = 0
    await using t = await testApp(app, { store: watchedStore(() => sleep(delayMs)).store })
    const handle = t.client.room('r')
    await handle.rename('old')
    delayMs = 2_000
    const renamed = handle.rename('new', 1_000)
    for (const ms of [500, 1_000]) {
      await t.clock.advance(ms)
      const startedAt = t.clock.now()
      expect([await handle.topic(), t.clock.now() - startedAt < 100]).toEqual(['old', true])
    }
    await renamed
    expect(await handle.topic()).toBe('new')
    expectTypeOf<Parameters<typeof handle.starts>>().toEqualTypeOf<[string]>()
    expectTypeOf<ReturnType<typeof handle.starts>>().toEqualTypeOf<Promise<string[]>>()
  })

  it('throws a TypeError if it mutates the state, and receives arguments validated by its schema', async () => {
    await using t = await testApp(app, { nodes: 1 })
    const handle = t.client.room('r')
    await handle.rename('a')
    await handle.invite('ann')
    for (const how of range(3))
      await expect(handle.mutate(how)).rejects.toMatchObject({ name: 'TypeError' })
    expect([await handle.starts(' '), await codeOf(handle.starts(5 as never))]).toEqual([
      ['ann'],
      'INVALID_ARGUMENTS',
    ])
  })
})

describe('an end user (the `as` option)', () => {
  it('can use only the methods, queries and streams whose access rule returns true', async () => {
    const { logger, phrases } = complaints()
    await using t = await testApp(app, { logger, strict: false })
    await t.client.room('r').invite('ann')
    const [member, stranger] = [ann, bob].map((as) => t.client.room('r', { as }))
    const calls = {
      none: [member!.post('hi'), member!.topic(), stranger!.starts(' a ')],
      FORBIDDEN: [
        stranger!.post('hi'),
        stranger!.topic(),
        member!.post('spam'),
        member!.invite('bob'),
        (member as never as { nope(): Promise<void> }).nope(),
        member!.checked(),
        all(t.client.room.stream('r', 'messages', { as: bob })),
        all(t.client.room.stream('r', 'audit', { as: ann })),
      ],
      INVALID_ARGUMENTS: [member!.post('x'.repeat(21)), member!.leave(...([1] as never as []))],
      INVALID_VALUE: [t.client.room('r', { as: { id: '' } }).topic()],
      NO_CALLER: [t.client.room('r').me(), member!.relay().then(() => t.client.room('r').leave())],
    }
    const codes = Object.entries(calls).map(async ([code, list]) =>
      expect(await Promise.all(list.map(codeOf))).toEqual(list.map(() => code)),
    )
    await Promise.all(codes)
    expect(await all(t.client.room.stream('r', 'messages', { as: ann }))).toMatchObject([
      { entry: { from: 'ann' } },
    ])
    expect(phrases).toEqual(['access rule failed, so the caller was refused'])
  })

  it('has idempotency keys that are separate from those of other callers', async () => {
    await using t = await testApp(app)
    for (const { id } of [ann, bob]) await t.client.room('r').invite(id)
    const post = (as?: typeof ann) =>
      t.client.room('r', { ...(as && { as }), idempotencyKey: 'k' }).post('hi')
    expect([await post(ann), await post(bob), await post(), await post(ann)]).toEqual([1, 2, 3, 1])
    await t.client.room('r').kick('ann')
    expect(await codeOf(post(ann))).toBe('FORBIDDEN')
  })

  it.each([undefined, 'k'])(
    "gets the stored result when retrying a call that revoked the user's own access (idempotency key: %s)",
    async (idempotencyKey) => {
      await using t = await testApp(app, { nodes: 1 })
      for (const { id } of [ann, bob]) await t.client.room('r').invite(id)
      const leave = (as: typeof ann, callId: string, isRetry: boolean) =>
        t.run(
          nodes.at(-1)!.call({
            type: 'room',
            id: 'r',
            method: 'leave',
            args: [],
            options: { as, idempotencyKey },
            attempt: { callId, isRetry },
          }),
        )
      expect([await leave(ann, 'one', false), await leave(ann, 'one', true)]).toEqual([
        'bye',
        'bye',
      ])
      expect(await codeOf(leave(ann, 'two', true))).toBe('FORBIDDEN')
      await leave(bob, 'one', true)
      expect(await t.client.room('r').starts('')).toEqual([])
    },
  )
})

describe('a watch', () => {
  it('yields the current result and then each changed result, even across a failover', async () => {
    await using t = await testApp(app)
    const { owner, one } = await nodesOf(t)
    const stop = new AbortController()
    const seen = collect(one.client.room.watch('r', stop).topic())
    for (const topic of ['', 'a', 'a', 'b']) {
      await t.clock.advance(100)
      await t.client.room('r').rename(topic)
      await t.client.room('r').invite(topic)
    }
    owner.crash()
    await t.client.room('r').rename('c')
    await t.clock.advance('6s')
    stop.abort()
    await t.client.room('r').rename('d')
    await t.clock.advance('1s')
    expect(seen).toEqual(['', 'a', 'b', 'c'])
  })

  it('gives a slow reader the latest value, and ends with the error of its query', async () => {
    await using t = await testApp(app)
    const values = t.client.room.watch('r').checked()[Symbol.asyncIterator]()
    expect((await values.next()).value).toBe('')
    for (const i of range(20)) await t.client.room('r').rename(`${i}`)
    await t.clock.advance(100)
    expect((await values.next()).value).toBe('19')
    await t.client.room('r').rename('bad')
    expect(await codeOf(values.next())).toBe('BAD')
  })

  it(
    'shares one evaluation of a caller-independent query with all other watchers after a change',
    { tags: 'long' },
    async () => {
      const { store, counts } = watchedStore()
      await using t = await testApp(app, { store })
      for (const { id } of [ann, bob]) await t.client.room('r').invite(id)
      const topics = range(60).map((i) =>
        collect(t.nodes[i % 3]!.client.room.watch('r', { as: ann }).topic()),
      )
      const own = [ann, bob].map((as) => collect(t.client.room.watch('r', { as }).me()))
      await t.clock.advance('1s')
      evaluations = 0
      await t.client.room('r').rename('tea')
      const before = { ...counts }
      await t.clock.advance('4m')
      expect([evaluations, counts]).toEqual([1, before])
      expect(topics).toEqual(topics.map(() => ['', 'tea']))
      expect(own.map((seen) => seen.at(-1))).toEqual(['Ann in tea', 'Bob in tea'])
    },
  )
})

describe('a stream reader with follow: true', () => {
  it(
    'gets each entry once and in order while every node is restarted in turn',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      await t.client.room('r').invite('ann')
      await t.client.room('r').fill(2_500)
      const options = [{}, { last: 2 }, { after: 2_400, as: ann }, { last: 0 }]
      const followers = options.map((each) =>
        collect(t.client.room.stream('r', 'messages', { ...each, follow: true }), seqOf),
      )
      await t.clock.advance('1s')
      for (const node of t.nodes) {
        const posts = Promise.all(range(10).map(() => t.client.room('r').post('hi')))
        await t.clock.advance(1)
        await node.restart()
        await posts
      }
      await t.clock.advance('20s')
      expect(followers).toEqual([1, 2_499, 2_401, 2_501].map((first) => from(first, 2_530)))
    },
  )

  it(
    'catches up on missed entries, and fails with STREAM_TRIMMED or STREAM_RESET if they were trimmed or deleted',
    { tags: 'long' },
    async () => {
      await using t = await testApp(app)
      const handle = t.client.room('r')
      await handle.fill(1)
      const [slow, trimmed, deleted] = range(3).map(() =>
        t.client.room.stream('r', 'messages', { follow: true })[Symbol.asyncIterator](),
      )
      for (const each of [slow, trimmed, deleted]) await each!.next()
      await handle.fill(3_000)
      for (const seq of from(2, 3_001)) expect((await slow!.next()).value.seq).toBe(seq)
      await handle.trim(2_000)
      await t.clock.advance(100)
      expect(await codeOf(trimmed!.next())).toBe('STREAM_TRIMMED')
      await Promise.all([handle.remove(), handle.fill(4_000)])
      await t.restart()
      expect([await codeOf(deleted!.next()), await codeOf(slow!.next())]).toEqual([
        'STREAM_RESET',
        'STREAM_RESET',
      ])
    },
  )

  it('fails with FORBIDDEN once its access is revoked, even if the access is restored immediately', async () => {
    await using t = await testApp(app)
    const { owner } = await nodesOf(t)
    const handle = owner.client.room('r')
    for (const { id } of [ann, bob]) await handle.invite(id)
    const [revoked, kept] = [ann, bob].map((as) =>
      collect(t.client.room.stream('r', 'messages', { as, follow: true }), seqOf),
    )
    const topics = collect(t.client.room.watch('r', { as: ann }).topic())
    await handle.post('open')
    await t.clock.advance('1s')
    await Promise.all([
      handle.kick('ann'),
      handle.post('secret'),
      handle.rename('secret'),
      handle.invite('ann'),
    ])
    await t.clock.advance('1s')
    expect([revoked, kept, topics]).toEqual([
      [1, 'FORBIDDEN'],
      [1, 2],
      ['', 'FORBIDDEN'],
    ])
  })
})

it(
  'self.watchers lists each subscribed user once, and removes a user whose node has crashed',
  { tags: 'long' },
  async () => {
    await using t = await testApp(app)
    for (const { id } of [ann, bob]) await t.client.room('r').invite(id)
    const { owner, one, two } = await nodesOf(t)
    const online = async () => {
      await t.clock.advance('30s')
      return await t.client.room('r').online()
    }
    const stop = new AbortController()
    const seen = collect(one.client.room.watch('r', { as: bob }).online())
    collect(one.client.room.stream('r', 'messages', { as: ann, follow: true, signal: stop.signal }))
    collect(two.client.room.watch('r', { as: ann }).topic())
    collect(two.client.room.watch('r', { as: { id: 'eve' } }).topic())
    expect(await online()).toEqual(['ann', 'bob'])
    await owner.restart()
    stop.abort()
    expect(await online()).toEqual(['ann', 'bob'])
    two.crash()
    expect([await online(), seen.at(-1)]).toEqual([['bob'], ['bob']])
  },
)

it('entity() rejects a name shared by a method and a query, and an access rule with an unknown or ambiguous name', () => {
  const define = (options: object) => () =>
    entity('a', { state: 0, methods: { get: () => 0 }, ...options })
  expect(define({ queries: { get: () => 0 } })).toThrow('both a method and a query')
  expect(define({ access: { put: () => true } })).toThrow('access.put does not name')
  expect(define({ streams: { get: 0 }, access: { get: () => true } })).toThrow('would open both')
})
