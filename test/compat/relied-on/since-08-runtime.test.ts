// Programs of release 0.8.0. Each passes and compiles there too.
import { actor, defineApp, refOf } from 'troupe'
import { type ActorRef, type Behavior, Behaviors, request } from 'troupe/actor'
import { DisableWinsFlag, EnableWinsFlag, HybridClock, MVRegister } from 'troupe/crdt'
import { DurableState, Effect } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

type Command = { type: 'Add' | 'Wait'; replyTo?: ActorRef<number> }

const codeOf = ({ code }: { code: string }): string => code
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

async function sharded(behavior: Behavior<Command>) {
  const desk = EntityType.create('desk', () => behavior)
  const t = await testApp(defineApp({ name: 'shop', entities: { desk } }), { nodes: 1 })
  await t.clock.advance('3s')
  const ref = refOf(t.nodes[0], desk, 'a')
  const add = (count: number, timeoutMs = 1_000) =>
    t.run(
      Promise.all(
        Array.from({ length: count }, () =>
          request(ref, { type: 'Add' }, { timeoutMs }).catch(codeOf),
        ),
      ),
    )
  return Object.assign(t, { ref, add })
}

const counter = (options: { onRecovered?: () => void; pipelining?: boolean }) =>
  DurableState.behavior<Command, number>({
    id: 'desk|a',
    empty: 0,
    onCommand: (count, { type, replyTo }) =>
      type === 'Wait' ? Effect.stash : Effect.persist(count + 1, (stored) => replyTo?.tell(stored)),
    ...options,
  })

describe('an unsupervised sharded actor whose onRecovered throws', () => {
  const failing = (times: number) =>
    counter({
      onRecovered() {
        if (times-- > 0) throw new Error('no rates yet')
      },
    })

  it('fails only the first request if onRecovered throws once', async () => {
    await using t = await sharded(failing(1))
    expect(await t.add(3)).toEqual(['TARGET_TERMINATED', 1, 2])
  })

  it('handles all requests if onRecovered throws once and the first queued message is a tell', async () => {
    await using t = await sharded(failing(1))
    t.ref.tell({ type: 'Wait' })
    expect(await t.add(2)).toEqual([1, 2])
  })

  it('fails each request with TARGET_TERMINATED if onRecovered throws at every start', async () => {
    await using t = await sharded(failing(Infinity))
    expect(await t.add(3)).toEqual(Array(3).fill('TARGET_TERMINATED'))
  })
})

describe('a DurableState actor', () => {
  it('sends its first reply after 2 ms of virtual time, as in release 0.8.0', async () => {
    await using t = await sharded(counter({}))
    const began = t.clock.now()
    await t.add(1)
    expect(t.clock.now() - began).toBe(2)
  })

  it('handles commands without waiting for a promise that onRecovered returns', async () => {
    await using t = await sharded(counter({ onRecovered: (): unknown => sleep(60_000) }))
    expect(await t.add(1)).toEqual([1])
  })

  it('with pipelining, persists a burst of 200 commands within a second while another command is stashed', async () => {
    await using t = await sharded(counter({ pipelining: true }))
    t.ref.tell({ type: 'Wait' })
    await t.clock.advance('1s')
    t.store.delay(20)
    expect((await t.add(200)).at(-1)).toBe(200)
  })
})

describe('an actor', () => {
  it('can handle MessageAdaptionFailure without any warning or error being printed', async () => {
    const spies = [vi.spyOn(console, 'warn'), vi.spyOn(console, 'error')]
    onTestFinished(() => spies.forEach((spy) => spy.mockRestore()))
    let skipped = 0
    const Feed = actor('feed', () =>
      Behaviors.setup<number>((context) => {
        context.messageAdapter((line: string) => JSON.parse(line) as number).tell('{')
        return Behaviors.receive(
          () => Behaviors.same,
          ({ type }) => {
            if (type !== 'MessageAdaptionFailure') return Behaviors.unhandled
            skipped++
            return Behaviors.same
          },
        )
      }),
    )
    await using t = await testApp(defineApp({ name: 'shop', actors: [Feed] }), {
      nodes: 1,
      strict: 'all',
    })
    await t.clock.until(() => skipped === 1)
    expect(spies.flatMap((spy) => spy.mock.calls)).toEqual([])
  })

  it('can catch the error that startSingleTimer throws for a negative delay', async () => {
    await using t = await sharded(
      Behaviors.receive(({ replyTo }, { timers }) => {
        try {
          timers.startSingleTimer('due', { type: 'Wait' }, -5)
        } catch {
          replyTo?.tell(-1)
        }
        return Behaviors.same
      }),
    )
    expect(await t.add(1)).toEqual([-1])
  })

  it('handles all stashed requests in order when it unstashes them one at a time', async () => {
    let served = -1
    await using t = await sharded(
      Behaviors.receive((command, context) => {
        const stash = context.stash(10)
        if (served >= 0) command.replyTo?.tell(++served)
        else stash.stash(command)
        if (stash.size === 3) served = 0
        return stash.unstash(served < 0 ? 0 : 1, Behaviors.same)
      }),
    )
    expect(await t.add(3)).toEqual([1, 2, 3])
  })

  it('handles a request only once, even if several attempts of the request are queued', async () => {
    let runs = 0
    await using t = await sharded(
      Behaviors.receive(async ({ replyTo }) => {
        if (replyTo === undefined) await sleep(2_500)
        replyTo?.tell(++runs)
        return Behaviors.same
      }),
    )
    t.ref.tell({ type: 'Wait' })
    const reply = await t.run(request(t.ref, { type: 'Add' }, { timeoutMs: 1_000, attempts: 3 }))
    await t.clock.advance('10s')
    expect([reply, runs]).toEqual([1, 1])
  })
})

it('the flag CRDTs and MVRegister can be serialized with JSON.stringify through a deep reactive Proxy', () => {
  const reactive = <T>(value: T): T =>
    typeof value === 'object' && value !== null
      ? new Proxy(value, { get: (...args) => reactive(Reflect.get(...args)) })
      : value
  const clock = new HybridClock('page', { wallMs: () => 1 })
  const flags = [EnableWinsFlag.create(clock), DisableWinsFlag.create(clock)]
  const title = MVRegister.create<string>(clock)
  for (const flag of flags) flag.enable()
  title.set('Tea')
  expect(JSON.stringify(reactive([...flags, title]))).toBe('[true,true,["Tea"]]')
})
