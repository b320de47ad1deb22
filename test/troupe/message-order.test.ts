/** The table of docs/reference/guarantees.md#order: each pair of ways from a worker to each kind of actor. */
import { ActorSystem } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { AsyncLocalStorage } from 'node:async_hooks'
import type { ActorCell } from '@troupe/actor/spi'
import { actor, defineApp, refOf } from 'troupe'
import {
  type ActorContext,
  type ActorRef,
  type Askable,
  type Behavior,
  Behaviors,
} from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const WAYS = ['tell', 'adapter', 'reply', 'refOf', 'Terminated'] as const
type Way = (typeof WAYS)[number]
const PAIRS = WAYS.slice(0, -1).flatMap((first) =>
  WAYS.filter((second) => first !== 'reply' || second !== 'reply').map((second) => [first, second]),
)

type Got = { type: 'Got'; index: number }
type Work = {
  type: 'Work'
  ways: Way[]
  tell: ActorRef<Got>
  adapter: ActorRef<Got>
  reply?: ActorRef<Got>
}
type Command = Got | { type: 'Begin'; ways: Way[]; worker: ActorRef<Work> }

/** Returns the pairs that arrived out of order, with the worker on the receiver's node and on the other one. */
async function reordered(kind: string): Promise<string[]> {
  const arrived: number[] = []
  const handle = (command: Command, context: ActorContext<Command>): void => {
    if (command.type === 'Got') return void arrived.push(command.index)
    const { ways, worker } = command
    const work = {
      type: 'Work',
      ways,
      tell: context.self,
      adapter: context.messageAdapter((got: Got) => got),
    } as const
    if (ways.includes('Terminated')) context.watchWith(worker, { type: 'Got', index: 1 })
    if (!ways.includes('reply')) return worker.tell(work)
    context.ask(
      worker,
      (reply: ActorRef<Got>) => ({ ...work, reply }),
      { timeoutMs: 1_000 },
      (got) => got,
      () => ({ type: 'Got', index: -1 }),
    )
  }
  const plain = Behaviors.receive<Command>((command, context) => {
    handle(command, context)
    return Behaviors.same
  })
  const stored = DurableState.behavior<Command, number>({
    id: 'receiver|1',
    empty: 0,
    pipelining: kind === 'pipelined',
    onCommand: (count, command, context) => {
      handle(command, context)
      return Effect.persist(count + 1)
    },
  })
  const Listed = actor('listed', () => plain, { singleton: kind === 'singleton' })
  const Sharded = EntityType.create('sharded', () => (kind === 'sharded' ? plain : stored))
  const receiver = (where: { system: ActorSystem }) =>
    kind === 'local' || kind === 'singleton' ? refOf(where, Listed) : refOf(where, Sharded, '1')
  const worker = Behaviors.receive<Work>((work, context) => {
    for (const [index, way] of work.ways.entries())
      if (way !== 'Terminated')
        (way === 'refOf' ? receiver(context) : work[way]!).tell({ type: 'Got', index })
    return Behaviors.stopped
  })
  // The worker's ref has to reach the receiver over a link, as it does in production.
  const Starter = actor<{ ways: Way[]; to: Pick<ActorRef<Command>, 'tell'> | undefined }>(
    'starter',
    () =>
      Behaviors.receive(({ ways, to }, context) => {
        ;(to ?? receiver(context)).tell({ type: 'Begin', ways, worker: context.spawn(worker) })
        return Behaviors.same
      }),
  )
  const app = defineApp({
    name: 'order',
    entities: { sharded: Sharded },
    actors: [Listed, Starter],
  })
  await using t = await testApp(app, { nodes: 2, arbiter: true, strict: 'warnings' })
  await t.clock.advance('20s')
  const wrong = new Set<string>()
  for (const node of t.nodes)
    for (const ways of PAIRS) {
      // On another node, `refOf` gives that node's own instance of an `actor()`.
      const isRemote = kind === 'local' && node !== t.nodes[0] && !ways.includes('refOf')
      const local = refOf({ system: t.nodes[0].system }, Listed) as ActorCell
      local.publish()
      const to = isRemote
        ? node.cluster.remoting.remoteRef(t.nodes[0].cluster.self, local.path, local.uid)
        : undefined
      refOf(node, Starter).tell({ ways, to })
      await t.clock.advance(500)
      expect(
        arrived.toSorted((a, b) => a - b),
        ways.join(),
      ).toEqual([0, 1])
      if (arrived.splice(0)[0] !== 0) wrong.add(ways.join(' then '))
    }
  return [...wrong]
}

describe.each(['local', 'sharded', 'singleton', 'stored', 'pipelined'])(
  'message ordering at a %s actor',
  (kind) => {
    it('is preserved across tells, message adapters, ask replies and Terminated', async () => {
      expect(await reordered(kind)).toEqual([])
    })
  },
)

const echo = Behaviors.receive<ActorRef<number>>((replyTo) => {
  replyTo.tell(1)
  return Behaviors.same
})
const asker = (
  target: Askable<ActorRef<number>>,
  got: (result: unknown) => void,
): Behavior<unknown> =>
  Behaviors.setup((context) => {
    context.ask(
      target,
      (replyTo: ActorRef<number>) => replyTo,
      { timeoutMs: 1_000 },
      (reply) => reply,
      (error) => error,
    )
    return Behaviors.receive((result) => {
      got(result)
      return Behaviors.same
    })
  })

it('context.ask delivers exactly one result per call: a reply, a timeout error, or the value from a custom Askable', async () => {
  await using kit = ActorTestKit.create()
  const ref = kit.spawn(echo)
  const own: Askable<ActorRef<number>> = {
    ask: async (create, options) => [await ref.ask(create, options)] as never,
  }
  const results: unknown[] = []
  for (const target of [ref, own, kit.spawn<unknown>(Behaviors.ignore)])
    kit.spawn(asker(target, (each) => results.push(each)))
  await kit.clock.advance(2_000)
  expect(results).toMatchObject([1, [1], { code: 'ASK_TIMED_OUT' }])
})

it('the reply to context.ask is handled in the trace context of the actor that asked', async () => {
  const trace = new AsyncLocalStorage<unknown>()
  const system = ActorSystem.create(Behaviors.empty, 'traced', {
    observer: {
      told: () => trace.getStore(),
      handling: (_message, _actor, carried, run) => trace.run(carried, run),
    },
  })
  const replier = system.systemActorOf(
    Behaviors.receive<ActorRef<number>>((replyTo) => {
      trace.run('replier', () => replyTo.tell(1))
      return Behaviors.same
    }),
    'replier',
  )
  const seen = await new Promise((resolve) => {
    const behavior = Behaviors.receive((message, context) => {
      if (message !== 'ask') resolve(trace.getStore())
      else
        context.ask(
          replier,
          (replyTo: ActorRef<number>) => replyTo,
          { timeoutMs: 60_000 },
          String,
          String,
        )
      return Behaviors.same
    })
    trace.run('asker', () => system.systemActorOf(behavior, 'asker').tell('ask'))
  })
  await system.terminate()
  trace.disable()
  expect(seen).toBe('asker')
})
