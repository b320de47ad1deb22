// The app of the network faults. Each node makes its own load, and reports what happens.
// It is copied to a folder of its own and also runs on the previous release, so it imports only `troupe`.
import { actor, defineApp, depsOf, refOf } from 'troupe'
import { type ActorRef, type ActorSystem, Behaviors, request } from 'troupe/actor'
import { GSetKey, readMajority, writeMajority } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'

/** `node` is a name, and `life` is one run of that node. Times are on a clock that all nodes share. */
export type Report = { readonly node: string; readonly life: string; readonly at: number } & Fact

type Fact =
  | { readonly type: 'Wrote'; readonly start: number; readonly id: string }
  | { readonly type: 'Read'; readonly start: number; readonly ids: readonly string[] }
  | { readonly type: 'Replied'; readonly start: number }
  | ({ readonly type: 'Handled'; readonly actor: string; readonly instance: string } & Tick)

interface Tick {
  readonly sender: string
  readonly tick: number
}

/** The simulation replaces it. */
export interface Observer {
  readonly tickMs: number
  readonly now: () => number
  readonly send: (report: Report) => void
}

export const NODES = ['a', 'b', 'c', 'd', 'e']
export const SINGLETON = 'singleton'
const SHARDED = ['one', 'two', 'three', 'four', 'five']
const TIMEOUT = { timeoutMs: 2_000 }
const Writes = GSetKey.create<string>('writes')

type Message = { readonly type: 'Tick'; readonly replyTo?: ActorRef<null> } & Tick

function report(system: ActorSystem, fact: Fact): void {
  const { observer, self } = depsOf<{ observer: Observer; self: Pick<Report, 'node' | 'life'> }>(
    system,
  )
  observer.send({ ...self, at: observer.now(), ...fact })
}

const reporting = (name: string) =>
  Behaviors.setup<Message>(({ system }) => {
    const instance = system.platform.random.id()
    return Behaviors.receive(({ sender, tick, replyTo }) => {
      report(system, { type: 'Handled', actor: name, instance, sender, tick })
      replyTo?.tell(null)
      return Behaviors.same
    })
  })

const Singleton = actor(SINGLETON, () => reporting(SINGLETON), { singleton: true })
const Sharded = EntityType.create<Message>('sharded', ({ id }) => reporting(id))

export default defineApp({
  name: 'network',
  entities: { sharded: Sharded },
  actors: [Singleton],
  deps: {
    self: ({ name, cluster }) => ({ node: name, life: cluster.self.uid }),
    observer: (): Observer => ({
      tickMs: 100,
      now: () => Number(process.hrtime.bigint()) / 1e6,
      send: (each) => void process.send?.(each, () => {}),
    }),
  },
  setup(node) {
    const { system, cluster, data, deps } = node
    const sender = deps.self.life
    let ticks = 0
    const isComplete = () =>
      cluster.state.members.filter(({ status }) => status === 'Up').length === NODES.length

    async function write(start: number, id: string) {
      const consistency = writeMajority(TIMEOUT)
      const { type } = await data.update(Writes, (ids) => ids.add(id), { consistency })
      if (type === 'UpdateSuccess') report(system, { type: 'Wrote', start, id })
    }
    async function read(start: number) {
      const reply = await data.get(Writes, { consistency: readMajority(TIMEOUT) })
      if (reply.type === 'GetSuccess')
        report(system, { type: 'Read', start, ids: [...reply.value.values()] })
      else if (reply.type === 'NotFound') report(system, { type: 'Read', start, ids: [] })
    }
    async function ask(start: number, tick: number) {
      await request(refOf(node, Singleton), { type: 'Tick', sender, tick }, TIMEOUT)
      report(system, { type: 'Replied', start })
    }

    // Nothing waits for a reply, so the load stays the same during a fault.
    const load = () => {
      // The shards of a cluster that is still forming would all start on its first nodes.
      if (ticks === 0 && !isComplete()) return
      const [start, tick] = [deps.observer.now(), ticks++]
      for (const id of SHARDED) refOf(node, Sharded, id).tell({ type: 'Tick', sender, tick })
      const id = `${sender.slice(-6)}-${tick}`
      void Promise.allSettled([write(start, id), read(start), ask(start, tick)])
    }
    const timer = setInterval(load, deps.observer.tickMs)
    void system.whenTerminated.then(() => clearInterval(timer))
  },
})
