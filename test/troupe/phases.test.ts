// Each operation of an app, in each phase of its node's life. Node c runs the operations.
import { inspect } from 'node:util'
import { actor, Behaviors, defineApp, EntityType, type NodeContext, refOf, writeAll } from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { Doomed, Flags, Marks, type Result, targets } from './phase-operations.ts'

const STARTS = ['factory', 'actor()', 'setup', 'http', 'singleton', 'sharded actor'] as const
const STOPS = ['shutdown task', 'PostStop', 'disposer'] as const
type Phase = (typeof STARTS)[number] | (typeof STOPS)[number]
type Situation = 'beside two members' | 'in a cold start' | 'after an eviction'

const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }

/** Returns the operations that were not right, each with what happened instead. */
async function exceptionsOf(phase: Phase, situation: Situation) {
  const arrived = new Set<string>()
  const dropped: string[] = []
  const results = new Map<string, Result | 'no reply'>()
  const nodes = new Map<string, NodeContext>()
  const { actors, entities, operations } = targets(arrived)
  const isCold = situation === 'in a cold start'
  let isArmed = false
  let running: Promise<unknown> | undefined

  async function enter(current: Phase, node: NodeContext) {
    if (current !== phase || node.name !== 'c' || !isArmed) return
    isArmed = false
    const replicas = () =>
      [...nodes.values()].map(({ data, cluster: { self } }) => ({
        data,
        isMember:
          !isCold ||
          node.cluster.state.members.some(
            (each) => each.node.uid === self.uid && each.status === 'Up',
          ),
      }))
    const run = async ([name, operation]: [string, (typeof operations)[string]]) => {
      results.set(name, 'no reply')
      try {
        results.set(name, await operation({ node, id: `<${name}>`, replicas, isCold }))
      } catch {
        results.set(name, 'error')
      }
    }
    await (running = Promise.all(Object.entries(operations).map(run)))
  }
  const startsIn = (current: Phase, node: NodeContext) => (
    void enter(current, node),
    Behaviors.ignore
  )
  // A sharded actor has no name of its node, and only c hosts this type.
  const Late = EntityType.create<string>('late', () => startsIn('sharded actor', nodes.get('c')!))
  const app = defineApp({
    name: 'phases',
    durableKeys: isCold ? ['flags', 'marks'] : [],
    entities: { ...entities, late: { type: Late, role: 'late', rememberEntities: true } },
    actors: [
      ...actors,
      actor('starts', (node) => startsIn('actor()', node)),
      actor('alone', (node) => startsIn('singleton', node), { singleton: true, role: 'late' }),
      actor('stops', (node) =>
        Behaviors.receiveSignal(({ type }) => {
          if (type === 'PostStop') void enter('PostStop', node)
          return Behaviors.same
        }),
      ),
    ],
    deps: {
      async hooks(node: NodeContext) {
        const { system, data, name } = node
        nodes.set(name, node)
        // A subscriber of the event stream would stop before the last dead letters.
        for (const method of ['drop', 'suppress'] as const) {
          const count = system.deadLetters[method].bind(system.deadLetters)
          system.deadLetters[method] = (message, ...others) => {
            dropped.push(inspect(message))
            count(message, ...others)
          }
        }
        system.coordinatedShutdown.addTask('service-stop', 'run', () =>
          enter('shutdown task', node),
        )
        if (phase === 'factory') await data.whenComplete({ timeoutMs: 60_000 })
        await enter('factory', node)
        // The disposer keeps the process alive for the replies that `PostStop` cannot await.
        return { [Symbol.asyncDispose]: () => enter('disposer', node).then(() => running) }
      },
    },
    setup: (node) => enter('setup', node),
    http: (node) => enter('http', node).then(() => (_, response) => void response.end()),
  })

  const options = { logger, roles: { late: ['c'] }, strict: false, disposeDeps: false }
  await using t = await testApp(app, options)
  const [a, , c] = t.nodes
  const consistency = writeAll({ timeoutMs: 2_000 })
  await t.run(a.data.update(Flags, (flags) => flags.put('gifts', 'on'), { consistency }))
  await t.run(a.data.update(Doomed, (set) => set.add('x'), { consistency }))
  refOf(a, Late, 'one').tell('start')
  await t.clock.advance('2s')
  isArmed = STOPS.includes(phase as never)
  if (situation === 'after an eviction') {
    t.network.partition(['c'])
    await t.clock.until(() => !c.isRunning)
    t.network.heal()
  } else if (situation === 'beside two members') await c.leave()
  else await Promise.all(t.nodes.map((node) => node.leave()))
  isArmed ||= STARTS.includes(phase as never)
  await (isCold ? t.restart() : c.restart())
  if (phase === 'http') await c.fetch('/')
  await t.clock.until(() => !isArmed)
  await t.clock.advance('10s')

  expect([...results.keys()]).toEqual(Object.keys(operations))
  const fateOf = (id: string) => {
    if (arrived.has(id) || t.nodes.every(({ data }) => data.read(Marks)?.has(id))) return 'right'
    return dropped.some((text) => text.includes(id)) ? 'dead letter' : 'lost'
  }
  const cells = [...results].map(([name, result]) => [
    name,
    result === 'Sent' ? fateOf(`<${name}>`) : result,
  ])
  return Object.fromEntries(cells.filter(([, result]) => result !== 'right'))
}

const all = (result: string, ...names: string[]) =>
  Object.fromEntries(names.map((name) => [name, result]))
const QUORUMS = ['readFrom', 'readMajority', 'readAll', 'writeTo', 'writeMajority', 'writeAll']
const REMOTE_ASKS = ['ask a singleton', 'ask a sharded actor', 'call an entity', 'watch an entity']
const LOCAL_TELLS = ['publish', 'tell a group router']
const LOCAL_ASKS = ['ask an actor()', 'ask a group router']
const REMOTE_TELLS = ['tell a singleton', 'tell a sharded actor']
/** `refOf` throws, because the dependencies are created before the actors. */
const IN_A_FACTORY = all('error', ...LOCAL_TELLS, ...LOCAL_ASKS, ...REMOTE_TELLS, ...REMOTE_ASKS)
const WITHOUT_ACTORS = { ...all('dead letter', ...LOCAL_TELLS), ...all('error', ...LOCAL_ASKS) }
const WITHOUT_PEERS = {
  ...all('error', ...QUORUMS, 'readFirst', 'delete', ...REMOTE_ASKS),
  ...all('dead letter', 'publish', ...REMOTE_TELLS),
}
const EVICTED = {
  ...WITHOUT_PEERS,
  ...all('error', 'writeLocal', 'ask a group router'),
  'tell a group router': 'dead letter',
}

/** The cells that are not right. None may be `wrong`, `lost` or `no reply`. */
const EXCEPTIONS: Record<Situation, Partial<Record<Phase, object>>> = {
  'beside two members': { factory: IN_A_FACTORY, disposer: WITHOUT_ACTORS },
  // The phases of a stop run while all nodes leave.
  'in a cold start': {
    factory: IN_A_FACTORY,
    PostStop: WITHOUT_PEERS,
    disposer: { ...WITHOUT_PEERS, ...WITHOUT_ACTORS },
  },
  // The phases of a stop run on the evicted process, and those of a start on its successor.
  'after an eviction': {
    factory: IN_A_FACTORY,
    'shutdown task': EVICTED,
    PostStop: EVICTED,
    disposer: { ...EVICTED, ...WITHOUT_ACTORS },
  },
}

describe.each(Object.keys(EXCEPTIONS) as Situation[])('an app %s', (situation) => {
  const check = async (phase: Phase) =>
    expect(await exceptionsOf(phase, situation)).toEqual(EXCEPTIONS[situation][phase] ?? {})
  const TITLE = 'gets a right result, an error or a dead letter for each operation in the phase: %s'

  it.for(['setup', 'disposer'] as const)(TITLE, check)
  it.for([...STARTS, ...STOPS].filter((phase) => phase !== 'setup' && phase !== 'disposer'))(
    TITLE,
    { tags: 'long' },
    check,
  )
})
