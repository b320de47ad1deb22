import { actor, type App, defineApp, entity, type NodeContext, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { expect, it } from 'vitest'
import { simulateApp } from '../kits/simulator.ts'
import { seeds } from './seeds.ts'

type Host = NodeContext & { isReady: boolean; app: App }
const IDS = ['1', '2', '3', '4', '5', '6']
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

/** The methods, reminders, tasks and singletons that have begun and not ended. */
let running = new Set<{ what: string; host: Host }>()
let hosts = new Map<string, Host>()

async function runOn(host: Host, what: string) {
  const run = { what, host }
  running.add(run)
  await sleep(150)
  running.delete(run)
}

const job = entity('job', {
  state: { received: [] as number[], reminded: [] as number[], rendered: 0 },
  deps: {} as { host: () => Host },
  methods: {
    async add(self, n: number) {
      await runOn(self.deps.host(), `job ${self.id}`)
      self.state.received.push(n)
      self.remind('follow', '3s', { key: `${n}` })
      self.start('render')
    },
  },
  reminders: {
    async follow(self, n) {
      await runOn(self.deps.host(), `job ${self.id}`)
      self.state.reminded.push(Number(n))
    },
  },
  tasks: {
    render: {
      async run(task) {
        await runOn(task.deps.host(), 'task')
        await task.commit((self) => void (self.state.rendered = self.state.received.length))
      },
    },
  },
})
const order = entity('order', {
  state: { count: 0 },
  methods: { place: (self): void => self.send(job, self.id).add(++self.state.count) },
})
const clerk = (node: NodeContext) =>
  Behaviors.setup<{ replyTo: ActorRef<string> }>(() => {
    const run = { what: 'clerk', host: node as Host }
    running.add(run)
    return Behaviors.receive(
      ({ replyTo }) => (replyTo.tell(node.name), Behaviors.same),
      ({ type }) => (type === 'PostStop' && running.delete(run), Behaviors.same),
    )
  })

const release = (role: string | undefined) =>
  defineApp({
    name: 'shop',
    entities: { order: { type: order, role: role && 'api' }, job: { type: job, role } },
    actors: [actor('clerk', clerk, { singleton: true, role })],
    deps: { host: (node) => (hosts.set(node.name, node as Host), () => node as Host) },
    // Only the release with roles gives them, so its new workers are the only members that have theirs.
    settings: { cluster: { roles: role === undefined ? [] : ['api'] } },
  })
const [plain, api] = [release(undefined), release('worker')]
const worker = { ...api, settings: { cluster: { roles: ['worker'] } } }
const ROLES = { a: api, b: api, c: worker, d: worker }

it('through deploys and crashes, no entity runs on two live nodes at once, API nodes run no worker code, and no send or reminder is lost', async () => {
  const options = { name: 'app roles', nodes: 4, arbiter: true, seeds: seeds(48, 2) }
  await simulateApp(plain, options, async (t) => {
    const isLive = (host: Host) => {
      const node = t.nodes.find(({ name }) => name === host.name)!
      return node.isRunning && node.system === host.system && !host.cluster.isFenced
    }
    running = new Set([...running].filter(({ host }) => isLive(host)))
    hosts = new Map([...hosts].filter(([, host]) => isLive(host)))
    const live = () => [...running].filter(({ host }) => isLive(host))
    t.always('nothing runs twice', () => {
      // The aborted attempt of a task may overlap the next one.
      const names = live().flatMap(({ what }) => (what === 'task' ? [] : what))
      expect(names).toEqual([...new Set(names)])
    })
    t.always('an API node runs no work of the workers', () =>
      live().every(({ host }) => host.app !== (api as unknown)),
    )
    let awaitsWorkers = false
    t.always('the API nodes stay ready without workers', () =>
      ['a', 'b'].every((name) => !awaitsWorkers || hosts.get(name)!.isReady),
    )

    let [isPlacing, failed] = [true, 0]
    const placing = (async () => {
      while (isPlacing) {
        await t.client
          .order(IDS[t.random.below(IDS.length)]!)
          .place()
          .catch(() => failed++)
        await t.clock.advance(400)
      }
    })()
    const rollOut = async (releaseOf: (name: keyof typeof ROLES) => typeof plain) => {
      for (const left = Object.keys(ROLES) as (keyof typeof ROLES)[]; left.length > 0;) {
        const [name] = left.splice(t.random.below(left.length), 1)
        await t.deploy(releaseOf(name!), { nodes: [name!] })
      }
    }

    await rollOut((name) => ROLES[name])
    expect(failed).toBe(0)
    awaitsWorkers = true
    for (const node of t.nodes.slice(2)) node.crash()
    await t.clock.advance(10_000 + t.random.below(50_000))
    for (const node of t.nodes.slice(2)) await node.restart()
    await t.clock.advance('5s')
    awaitsWorkers = false
    expect(failed).toBe(0)
    const [Clerk] = api.actors as [ReturnType<typeof actor<{ replyTo: ActorRef<string> }>>]
    expect(await request(refOf(t.nodes[0], Clerk), {}, { timeoutMs: 30_000 })).toMatch(/^[cd]$/)

    const faults = t.seed % 2 === 0 ? t.faults({ duration: '40s' }) : undefined
    await rollOut(() => plain)
    await faults
    if (faults === undefined) expect(failed).toBe(0)
    isPlacing = false
    await placing
    await t.settled()
    await t.clock.advance('10s')
    for (const id of IDS) {
      const { count } = (await t.inspect('order', id)).state
      const { received, reminded, rendered } = (await t.inspect('job', id)).state
      const all = Array.from({ length: count }, (_, i) => i + 1)
      expect([received, reminded.toSorted((x, y) => x - y), rendered]).toEqual([all, all, count])
      expect(count).toBeGreaterThan(0)
    }
  })
})
