import { TestCluster } from '@troupe/testkit/cluster'
import { actor, defineApp, refOf } from 'troupe'
import { type ActorRef, type Behavior, Behaviors, request } from 'troupe/actor'
import { ClusterSingleton } from 'troupe/cluster'
import { ClusterSharding, EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

type Listener = Pick<ActorRef<string>, 'tell'>
type Ring = { readonly holder: unknown; readonly replyTo?: ActorRef<string> }

/** Finds the ref at the end of a chain of containers. */
function listenerIn(holder: unknown): Listener {
  const { tell, inner } = holder as Partial<Listener & Envelope>
  if (tell !== undefined) return holder as Listener
  return listenerIn(inner ?? [...(holder as Set<unknown>).values()][0])
}

const bell = (): Behavior<Ring> =>
  Behaviors.receive(({ holder, replyTo }) => {
    listenerIn(holder).tell('rung')
    replyTo?.tell('done')
    return Behaviors.same
  })

class Envelope {
  readonly inner: unknown
  constructor(inner: unknown) {
    this.inner = inner
  }
}

const SHAPES: Record<string, (ref: unknown) => unknown> = {
  'a field': (ref) => ref,
  'nested arrays': (ref) => [[[[[[[[ref]]]]]]]],
  'a Set in a Map': (ref) => new Map([['key', new Set([ref])]]),
  'a class instance': (ref) => new Envelope(ref),
  'a cycle'(ref) {
    const holder = { inner: ref }
    return Object.assign(holder, { holder })
  },
}

describe('a ref that the test carries to another node of a TestCluster', () => {
  it.each(Object.entries(SHAPES))('is cut off by a partition, in %s', async (_, wrap) => {
    await using cluster = await TestCluster.start({ nodes: 2 })
    const [a, b] = cluster.nodes
    const [ref, probe] = [a.system.systemActorOf(bell(), 'bell'), b.createProbe<string>()]
    const message = { holder: wrap(probe.ref) }
    cluster.network.partition(['a'], ['b'])

    ref.tell(message)
    expect(await cluster.run(request(ref, message))).toBe('done')

    await probe.expectNoMessage('500ms')
    expect(listenerIn(message.holder)).toBe(probe.ref)
    cluster.network.heal()
    expect(await probe.receiveMessages(2)).toEqual(['rung', 'rung'])
  })

  it('is reached by sharded actors and a singleton on any node, but not through a partition', async () => {
    const Bell = EntityType.create<Ring>('bell', bell)
    await using cluster = await TestCluster.start({
      start({ system }) {
        ClusterSharding.get(system).start(Bell)
        ClusterSingleton.get(system).init({ name: 'bell', behavior: bell })
      },
    })
    const [a, b, c] = cluster.nodes
    const probe = c.createProbe<string>()
    const bells = [a, b].flatMap(({ system }) => [
      ClusterSingleton.get(system).init({ name: 'bell', behavior: bell }),
      ...['1', '2', '3', '4'].map((id) => ClusterSharding.get(system).entityRef(Bell, id)),
    ])

    for (const each of bells) each.tell({ holder: probe.ref })
    await probe.receiveMessages(bells.length)

    cluster.network.partition(['a', 'b'], ['c'])
    for (const each of bells) each.tell({ holder: probe.ref })
    await probe.expectNoMessage('500ms')
  })

  it('is routed by the recipient if it is the ref of a sharded actor, or a remote ref', async () => {
    await using cluster = await TestCluster.start()
    const [a, b, c] = cluster.nodes
    const observer = cluster.createProbe<string>()
    const Relay = EntityType.create<string>('relay', () =>
      Behaviors.receive((text) => (observer.ref.tell(text), Behaviors.same)),
    )
    for (const { system } of [a, b]) ClusterSharding.get(system).start(Relay)
    const [ref, probe] = [c.system.systemActorOf(bell(), 'bell'), a.createProbe<string>()]
    cluster.network.partition(['a', 'b'], ['c'])

    ref.tell({ holder: ClusterSharding.get(b.system).entityRef(Relay, '1') })
    ref.tell({ holder: a.refFor(b, probe.ref) })

    await observer.expectNoMessage('1s')
    await probe.expectNoMessage(0)
  })
})

describe.each([false, true])('a probe under testApp (real: %s)', (real) => {
  it("is cut off by a partition if it is a node's, and observes if it is the test's", async () => {
    const Bell = actor('bell', bell)
    await using t = await testApp(defineApp({ name: 'bells', actors: [Bell] }), { nodes: 2, real })
    const [a, b] = t.nodes
    const [probe, observer] = [a.createProbe<string>(), t.createProbe<string>()]
    refOf(b, Bell).tell({ holder: probe.ref })
    await probe.expectMessage('rung')
    t.network.partition(['a'], ['b'])

    for (const { ref } of [probe, observer]) await request(refOf(b, Bell), { holder: ref })

    await observer.expectMessage('rung')
    await probe.expectNoMessage('100ms')
  })
})
