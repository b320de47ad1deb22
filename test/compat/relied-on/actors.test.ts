// Programs of release 0.5.0 that depend on the dispatcher, death watch, topics or TLS. Each test also passes on that release.
import { setImmediate } from 'node:timers/promises'
import { type ActorRef, ActorSystem, Behaviors, request, Topic } from 'troupe/actor'
import { Cluster } from 'troupe/cluster'
import { TestCluster } from 'troupe/testkit/cluster'
import { expect, it, onTestFinished } from 'vitest'
import { certificateAuthority } from '../../processes/support/test-certificates.ts'

const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }

function compute(ms: number): void {
  for (const end = performance.now() + ms; performance.now() < end;);
}

it('an actor handles all 20 messages sent just before system.terminate(), even if its earlier messages were slow', async () => {
  const written: number[] = []
  const writer = Behaviors.receive<number | { replyTo: ActorRef<'Done'> }>((message) => {
    compute(typeof message === 'number' ? 0.3 : 60)
    if (typeof message === 'number') written.push(message)
    else message.replyTo.tell('Done')
    return Behaviors.same
  })
  const system = ActorSystem.create(Behaviors.empty, 'script', { logger })
  const ref = system.systemActorOf(writer, 'writer')
  await Promise.all([request(ref, {}), request(ref, {})])
  await setImmediate()
  for (let n = 0; n < 20; n++) ref.tell(n)
  await system.terminate()
  expect(written).toHaveLength(20)
})

it(
  "a watcher of 4,500 remote actors gets each actor's last message before that actor's Terminated signal",
  { tags: 'long' },
  async () => {
    await using t = await TestCluster.start({ nodes: 2 })
    const [a, b] = t.nodes
    const nameOf = ({ path }: ActorRef<never>) => path.slice(path.lastIndexOf('/'))
    const session = Behaviors.receive<ActorRef<string>>((replyTo, { self }) => {
      replyTo.tell(nameOf(self))
      return Behaviors.stopped
    })
    const sessions = Array.from({ length: 4_500 }, (_, n) =>
      a.refFor(b, a.system.systemActorOf(session, `session-${n}`)),
    )
    const saidGoodbye = new Set<string>()
    let endedInOrder = 0
    const lobby = Behaviors.setup<string>((context) => {
      for (const each of sessions) {
        context.watch(each)
        each.tell(context.self)
      }
      return Behaviors.receive(
        (name) => (saidGoodbye.add(name), Behaviors.same),
        (signal) => {
          if (signal.type === 'Terminated' && saidGoodbye.has(nameOf(signal.ref))) endedInOrder++
          return Behaviors.same
        },
      )
    })
    b.system.systemActorOf(lobby, 'lobby')
    await t.clock.advance('1s')
    expect(endedInOrder).toBe(4_500)
  },
)

it('a topic delivers messages in order to a subscriber on another node', async () => {
  await using t = await TestCluster.start({ nodes: 2 })
  const [a, b] = t.nodes
  const here = a.system.systemActorOf(Topic.create<number>('news'), 'news')
  const there = b.system.systemActorOf(Topic.create<number>('news'), 'news')
  const probe = b.createProbe<number>()
  for (let n = 0; n < 2; n++) there.tell({ type: 'Subscribe', subscriber: probe.ref })
  await t.clock.advance('2s')
  for (const message of [1, 2, 3]) here.tell({ type: 'Publish', message })
  expect(await probe.receiveMessages(3)).toEqual([1, 2, 3])
  there.tell({ type: 'Unsubscribe', subscriber: probe.ref })
  expect(await t.run(request(there, { type: 'GetTopicStats' }))).toMatchObject({
    localSubscribers: 0,
  })
})

it('nodes connect when tls.ca holds a certificate chain and their certificates come from different authorities in that chain', async () => {
  const root = certificateAuthority('root')
  const division = root.delegate('division')
  const own = division.delegate('cluster')
  const start = (issuer: typeof own, seeds: string[]) => {
    const { key, cert } = issuer.issue(['127.0.0.1'])
    const system = ActorSystem.create(Behaviors.empty, 'shop', { logger })
    onTestFinished(() => system.coordinatedShutdown.run('the test has ended', 'cluster-shutdown'))
    const tls = { key, cert, ca: own.certificate + division.certificate + root.certificate }
    return Cluster.start(system, { host: '127.0.0.1', port: 0, tls, seeds })
  }
  const first = await start(own, [])
  await start(division, [first.self.address])
  await expect.poll(() => first.state.members.length, { timeout: 30_000 }).toBe(2)
})
