// A node that uses only the runtime packages. `runtime-process.ts` drives it.
import assert from 'node:assert/strict'
import { type ActorRef, ActorSystem, Behaviors } from '@troupe/actor'
import { Cluster, ClusterSingleton, localClusterSettings } from '@troupe/cluster'
import { DistributedData, keyOf, writeMajority } from '@troupe/replicator'
import { ClusterSharding, EntityType } from '@troupe/sharding'
import { contentOf, SAMPLES } from '../../compat/crdt-samples.ts'

export interface RuntimeOptions {
  readonly name: string
  readonly seeds: readonly string[]
  /** Nodes with different settings for downing refuse each other, so the defaults are part of the protocol. */
  readonly preset: 'default' | 'local'
}

interface Echo {
  readonly value: unknown
  readonly replyTo: ActorRef<{ readonly value: unknown; readonly host: string }>
}

const PATIENT = { timeoutMs: 50_000 }
const VALUE = {
  text: 'crème brûlée 🍮',
  numbers: [-1, 0.25, 2 ** 45],
  big: 2n ** 70n,
  date: new Date(1e12),
  map: new Map([[1, new Set(['a'])]]),
  bytes: Uint8Array.of(0, 128, 255),
}

const { name, seeds, preset } = JSON.parse(process.argv[2]!) as RuntimeOptions
process.on('disconnect', () => process.exit())
const system = ActorSystem.create(Behaviors.empty, 'runtime')
const cluster = await Cluster.start(system, {
  ...(preset === 'local' && localClusterSettings()),
  host: '127.0.0.1',
  port: 0,
  seeds,
  secret: 'a secret that all nodes of this test share',
})
await cluster.whenUp(PATIENT)
const data = DistributedData.get(system)
const echoes = ClusterSharding.get(system).start(
  EntityType.create<Echo>('echo', () =>
    Behaviors.receive(({ value, replyTo }) => {
      replyTo.tell({ value, host: name })
      return Behaviors.same
    }),
  ),
)
const office = ClusterSingleton.get(system).init<{ readonly replyTo: ActorRef<string> }>({
  name: 'office',
  behavior: () => Behaviors.receive(({ replyTo }) => (replyTo.tell(name), Behaviors.same)),
})
await data.whenComplete(PATIENT)

const commands = {
  members: () => cluster.state.members.map(({ status }) => status),
  /** Asks 60 sharded actors, and returns the node of each. */
  hosts: () =>
    Promise.all(
      Array.from({ length: 60 }, async (_, id) => {
        const { value, host } = await echoes
          .entityRef(`é${id}`)
          .ask<{ value: unknown; host: string }>((replyTo) => ({ value: VALUE, replyTo }), PATIENT)
        assert.deepEqual(value, VALUE)
        return host
      }),
    ),
  /** Asks the singleton, and returns its node. `startWithinMs` extends the reply ref, which every release must read. */
  singleton: () =>
    office.ask<string>((replyTo) => ({ replyTo }), { ...PATIENT, startWithinMs: 600_000 }),
  /** Changes a key of each CRDT type on a majority. */
  async write(step: number) {
    for (const { name, type, edit } of SAMPLES) {
      const result = await data.update(keyOf(name, type), (value) => void edit(value, step), {
        consistency: writeMajority(PATIENT),
      })
      assert.equal(result.type, 'UpdateSuccess', name)
    }
    return commands.read()
  },
  /** The local copy of those keys. */
  read: () =>
    Object.fromEntries(
      SAMPLES.map(({ name, type }) => [name, contentOf(data.read(keyOf(name, type)) ?? null)]),
    ),
  digest: () => data.digest(),
  leave: () => system.terminate(),
}
export type RuntimeCommands = typeof commands

process.on('message', ([command, step]: [keyof RuntimeCommands, number]) => {
  // A rejection ends the process, and the driver reports its output.
  void Promise.resolve(commands[command](step)).then((result) => process.send!({ result }))
})
process.send!({ result: cluster.self.address })
