import { actor, defineApp, refOf } from 'troupe'
import {
  type ActorRef,
  type Behavior,
  Behaviors,
  request,
  Routers,
  type SpawnOptions,
  StatusReply,
} from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

type Get = { type: 'Get'; replyTo: ActorRef<unknown> }
type Command = Get | { type: 'Work'; ms: number }
const TWICE = { timeoutMs: 1_000, attempts: 2 }
const empty = defineApp({ name: 'shop', entities: {} })
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

const worker = (reply: (message: Get) => unknown): Behavior<Command> =>
  Behaviors.receive(async (message) => {
    if (message.type === 'Work') await sleep(message.ms)
    else message.replyTo.tell(await reply(message))
    return Behaviors.same
  })

async function sharded<M>(behavior: Behavior<M>) {
  const type = EntityType.create('desk', () => behavior)
  const t = await testApp(
    defineApp({ name: 'shop', entities: { desk: type as EntityType<never> } }),
    { nodes: 2 },
  )
  return Object.assign(t, { refs: t.nodes.map((node) => refOf(node, type, 'a')) })
}

/** Runs `use` with a spawned actor for ten virtual seconds. */
async function withSpawned(
  behavior: Behavior<Command>,
  options: SpawnOptions<Command>,
  use: (ref: ActorRef<Command>) => Promise<unknown>,
) {
  let result: unknown
  const Parent = actor('parent', () =>
    Behaviors.setup((context) => {
      void use(context.spawn(behavior, 'child', options))
        .catch(String)
        .then((value) => (result = value))
      return Behaviors.ignore
    }),
  )
  await using t = await testApp(defineApp({ ...empty, actors: [Parent] }), { nodes: 1 })
  await t.clock.advance('10s')
  return result
}

describe('a request with `attempts` above 1', () => {
  it.each([StatusReply.error('unavailable'), new Error('unavailable')])(
    'is handled a second time if the first attempt replies with an error after timing out: %o',
    async (failure) => {
      let calls = 0
      await using t = await sharded(worker(() => (++calls === 1 ? failure : 'rate')))
      for (const ref of t.refs) {
        calls = 0
        ref.tell({ type: 'Work', ms: 1_500 })
        expect(await request(ref, { type: 'Get' }, TWICE)).toBe('rate')
      }
    },
  )

  it("can be serialized as JSON by the recipient, and has only the sender's fields and replyTo", async () => {
    await using t = await sharded(
      worker((message) => Object.keys(JSON.parse(JSON.stringify(message)))),
    )
    for (const ref of t.refs)
      expect(await request(ref, { type: 'Get' }, TWICE)).toEqual(['type', 'replyTo'])
  })

  it('overtakes queued messages of lower priority in a priority mailbox', async () => {
    const priority = ({ type }: Command) => (type === 'Get' ? 0 : 1)
    const reply = withSpawned(
      worker(() => 'rate'),
      { priority },
      (ref) => {
        for (let i = 0; i < 9; i++) ref.tell({ type: 'Work', ms: 500 })
        return request(ref, { type: 'Get' }, TWICE)
      },
    )
    expect(await reply).toBe('rate')
  })

  it("is rejected when the recipient's mailbox is full", async () => {
    const reply = withSpawned(
      worker(() => 'rate'),
      { mailboxCapacity: 1 },
      (ref) => {
        ref.tell({ type: 'Work', ms: 500 })
        return request(ref, { type: 'Get' }, TWICE)
      },
    )
    expect(await reply).toContain('is full, so Get was dropped')
  })

  it('is retried on another routee when the first routee of a pool is stuck', async () => {
    const reply = withSpawned(
      Routers.pool(
        2,
        worker(() => 'rate'),
      ),
      {},
      (ref) => {
        for (const ms of [9_000, 1]) ref.tell({ type: 'Work', ms })
        return request(ref, { type: 'Get' }, TWICE)
      },
    )
    expect(await reply).toBe('rate')
  })
})
