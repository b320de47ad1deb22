// The rows of the table in `phases.test.ts`: what an app's code can do with its cluster, and how each result is judged.
import {
  actor,
  type ActorRef,
  Behaviors,
  entity,
  EntityType,
  GSetKey,
  LWWMapKey,
  type NodeContext,
  readAll,
  readFrom,
  readLocal,
  readMajority,
  refOf,
  request,
  writeAll,
  writeLocal,
  writeMajority,
  writeTo,
} from 'troupe'
import { Receptionist, Routers, ServiceKey, Topic } from 'troupe/actor'

export const Flags = LWWMapKey.create<string, string>('flags')
export const Marks = GSetKey.create<string>('marks')
export const Doomed = GSetKey.create<string>('doomed')
const WAIT = { timeoutMs: 3_000 }

type Note = { readonly type: 'Note'; readonly id: string }
type Command = Note | { readonly type: 'Echo'; readonly replyTo: ActorRef<string> }
const Workers = ServiceKey.create<Command>('workers')

/** `Sent` is judged at the end, by whether the operation's id has arrived or is a dead letter. */
export type Result = 'right' | 'wrong' | 'error' | 'Sent'

export interface Scene {
  readonly node: NodeContext
  readonly id: string
  /** Whether the other nodes are starting or stopping too. */
  readonly isCold: boolean
  /** The running nodes, each with whether it is a member in the view of `node`. */
  readonly replicas: () => { readonly data: NodeContext['data']; readonly isMember: boolean }[]
}

/** Creates the actors that the operations address. Each reports the ids that it receives to `arrived`. */
export function targets(arrived: Set<string>) {
  const receiver = () =>
    Behaviors.handle<Command>({ Note: ({ id }) => void arrived.add(id), Echo: () => 'echo' })
  const News = actor('news', () => Topic.create<Note>('news'))
  // Only the other nodes subscribe and register, so that these messages must leave the node under test.
  const Worker = actor<Command>('worker', ({ name }) =>
    Behaviors.setup((context) => {
      if (name === 'c') return receiver()
      Receptionist.get(context.system).register(Workers, context.self)
      refOf(context, News).tell({ type: 'Subscribe', subscriber: context.self })
      return receiver()
    }),
  )
  const Jobs = actor<Command>('jobs', () => Routers.group(Workers))
  const Office = actor<Command>('office', receiver, { singleton: true })
  const Gate = EntityType.create<Command>('gate', receiver)
  const config = entity('config', {
    state: { limit: 5 },
    methods: { touch: (self) => self.state.limit },
    queries: { limit: (self) => self.state.limit },
  })

  const judged = (isRight: boolean): Result => (isRight ? 'right' : 'wrong')
  const isOn = (flags?: { get(name: string): string | undefined }) => flags?.get('gifts') === 'on'
  const get =
    (consistency: typeof readLocal) =>
    async ({ node }: Scene): Promise<Result> => {
      const reply = await node.data.get(Flags, { consistency })
      return judged(reply.type === 'GetSuccess' && isOn(reply.value))
    }
  const update =
    (consistency: typeof writeLocal, promised: (members: number) => number) =>
    async ({ node, id, replicas }: Scene): Promise<Result> => {
      const members = replicas().filter(({ isMember }) => isMember).length
      const { type } = await node.data.update(Marks, (marks) => marks.add(id), { consistency })
      if (type !== 'UpdateSuccess') return 'error'
      const holders = replicas().filter(({ data }) => data.read(Marks)?.has(id)).length
      return holders < promised(members) ? 'wrong' : 'Sent'
    }
  const ask = (refFor: (node: NodeContext) => ActorRef<Command>) => async (scene: Scene) =>
    judged((await request(refFor(scene.node), { type: 'Echo' }, WAIT)) === 'echo')
  const tell =
    (refFor: (node: NodeContext) => ActorRef<Command>) =>
    ({ node, id }: Scene): Result => (refFor(node).tell({ type: 'Note', id }), 'Sent')

  const operations: Record<string, (scene: Scene) => Result | Promise<Result>> = {
    read: ({ node }) => judged(isOn(node.data.read(Flags))),
    subscribe({ node }) {
      let isSeen = false
      node.data.subscribe(Flags, ({ value }) => (isSeen = isOn(value)))()
      return judged(isSeen)
    },
    readLocal: get(readLocal),
    readFrom: get(readFrom(2, WAIT)),
    readMajority: get(readMajority(WAIT)),
    readAll: get(readAll(WAIT)),
    writeLocal: update(writeLocal, () => 1),
    writeTo: update(writeTo(2, WAIT), () => 2),
    writeMajority: update(writeMajority(WAIT), (members) => Math.floor(members / 2) + 1),
    writeAll: update(writeAll(WAIT), (members) => members),
    async readFirst({ node }) {
      let isSeen = true
      const { type } = await node.data.update(Flags, (flags) => (isSeen = isOn(flags)), {
        readFirst: readMajority({ timeoutMs: 1_500 }),
        consistency: writeMajority({ timeoutMs: 1_500 }),
      })
      return isSeen && type !== 'UpdateSuccess' ? 'error' : judged(isSeen)
    },
    async delete({ node, replicas }) {
      const { type } = await node.data.delete(Doomed, { consistency: writeAll(WAIT) })
      if (type !== 'DeleteSuccess') return 'error'
      return judged(replicas().every(({ data, isMember }) => !isMember || !data.read(Doomed)))
    },
    publish({ node, id }) {
      refOf(node, News).tell({ type: 'Publish', message: { type: 'Note', id } })
      return 'Sent'
    },
    async 'find a service'({ node, isCold }) {
      const { allServiceInstances } = await Receptionist.get(node.system).find(Workers, WAIT)
      return judged(isCold || allServiceInstances.length === 2)
    },
    'tell a group router': tell((node) => refOf(node, Jobs)),
    'tell a singleton': tell((node) => refOf(node, Office)),
    'tell a sharded actor': tell((node) => refOf(node, Gate, 'north')),
    'ask an actor()': ask((node) => refOf(node, Worker)),
    'ask a group router': ask((node) => refOf(node, Jobs)),
    'ask a singleton': ask((node) => refOf(node, Office)),
    'ask a sharded actor': ask((node) => refOf(node, Gate, 'north')),
    'call an entity': async ({ node }) =>
      judged((await refOf(node, config, 'main', { timeout: '3s' }).touch()) === 5),
    async 'watch an entity'({ node }) {
      const watch = refOf(node, config).watch('main', { signal: AbortSignal.timeout(3_000) })
      for await (const limit of watch.limit()) return judged(limit === 5)
      return 'error'
    },
  }
  return { actors: [News, Worker, Jobs, Office], entities: { gate: Gate, config }, operations }
}
