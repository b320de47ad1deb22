import { type Behavior, Behaviors } from 'troupe/actor'
import { ClusterSingleton, type SingletonOptions } from 'troupe/cluster'
import { TestCluster } from 'troupe/testkit/cluster'
import { expect, it } from 'vitest'
import { batching, batchingUntilClose } from './batching.ts'

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/** The singleton runs on the first of two nodes, and `ref` belongs to the second. */
async function started<M>(behavior: () => Behavior<M>, more: Partial<SingletonOptions<M>> = {}) {
  const options = { name: 'office', behavior, ...more }
  const t = await TestCluster.start({
    nodes: 2,
    virtualGlobals: true,
    start: ({ system }) => void ClusterSingleton.get(system).init(options),
  })
  await t.clock.advance('2s')
  const ref = ClusterSingleton.get(t.nodes[1].system).init(options)
  return { t, ref, [Symbol.asyncDispose]: () => t[Symbol.asyncDispose]() }
}

it.each(['a handover', 'a throw'])(
  "a singleton's PostStop handler can flush its stash, and no stashed message is handled twice (stop caused by %s)",
  async (event) => {
    const [charged, written]: [number[], number[]] = [[], []]
    await using office = await started(() =>
      Behaviors.setup<number>((context) => {
        // PostStop comes after this child has stopped.
        context.spawn(
          Behaviors.withResource({ open() {}, close: () => sleep(200) }, () => Behaviors.empty),
          'connection',
        )
        return batching(context, charged, written)
      }),
    )
    for (const cents of [1, 2]) office.ref.tell(cents)
    await office.t.clock.advance(100)
    if (event === 'a throw') office.ref.tell(-1)
    else await office.t.nodes[0].stop()
    await office.t.clock.advance('3s')
    expect({ charged, written }).toEqual({ charged: [1, 2], written: [1, 2] })
  },
)

it.each([
  ['the child stops just within stopTimeoutMs', 9_500, false],
  ['the child stops a second after a forced stop', 1_000, true],
  ['the child stops two seconds after a forced stop', 2_000, true],
  ['the child stops after 20 s', 20_000, false],
])(
  "a singleton's PostStop handler can flush the stash during a handover, even if a child is slow to stop: %s",
  async (_, closeMs, hangs) => {
    const [charged, written]: [number[], number[]] = [[], []]
    await using office = await started(
      () =>
        Behaviors.setup<number>((context) => {
          const connection = { open() {}, close: () => sleep(closeMs) }
          context.spawn(Behaviors.withResource(connection, () => Behaviors.empty))
          return batching(context, charged, written)
        }),
      // The instance does not obey it.
      hangs ? { stopMessage: 0 } : {},
    )
    for (const cents of [1, 2]) office.ref.tell(cents)
    await office.t.clock.advance(100)
    await office.t.nodes[0].stop()
    await office.t.clock.advance('3s')
    const batch = hangs ? [1, 2, 0] : [1, 2]
    expect({ charged, written }).toEqual({ charged: batch, written: batch })
  },
)

it.each([
  ['a handover', 0, 200],
  ['a handover', 0, 13_000],
  ['a handover', 12_000, 200],
  ['a throw', 0, 200],
])(
  "a singleton's resource can flush the stash in close() (stop caused by %s; a child stops in %i ms; the flush takes %i ms)",
  async (event, childMs, flushMs) => {
    const [charged, written]: [number[], number[]] = [[], []]
    await using office = await started(() =>
      Behaviors.setup<number>((context) => {
        const connection = { open() {}, close: () => sleep(childMs) }
        context.spawn(Behaviors.withResource(connection, () => Behaviors.empty))
        return batchingUntilClose(context, charged, written, () => sleep(flushMs))
      }),
    )
    for (const cents of [1, 2]) office.ref.tell(cents)
    await office.t.clock.advance(100)
    if (event === 'a throw') office.ref.tell(-1)
    else await office.t.nodes[0].stop()
    await office.t.clock.advance('3s')
    expect({ charged, written }).toEqual({ charged: [1, 2], written: [1, 2] })
  },
)

it('a singleton can flush its stash in Behaviors.stoppedWith during a handover, and no stashed message is handled twice', async () => {
  const [charged, written]: [number[], number[]] = [[], []]
  await using office = await started(() =>
    Behaviors.setup<number | 'Close'>((context) => {
      const batch = context.stash(10)
      const write = () => batch.forEach((cents) => written.push(cents as number))
      return Behaviors.receive((message) => {
        // The handover begins during this wait.
        if (message === 'Close') return sleep(5_000).then(() => Behaviors.stoppedWith(write))
        charged.push(message)
        batch.stash(message)
        return Behaviors.same
      })
    }),
  )
  for (const message of [1, 2, 'Close'] as const) office.ref.tell(message)
  await office.t.clock.advance(100)
  await office.t.nodes[0].stop()
  await office.t.clock.advance('3s')
  expect({ charged, written }).toEqual({ charged: [1, 2], written: [1, 2] })
})
