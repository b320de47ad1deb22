/** An app with each kind of actor under each supervisor, and the scenario of one cell of the table. */
import { limitHandlers } from '@troupe/actor/spi'
import { actor, defineApp, type NodeContext, refOf } from 'troupe'
import {
  type ActorContext,
  type ActorRef,
  type Askable,
  type Behavior,
  Behaviors,
  request,
  Routers,
  SupervisorStrategy,
} from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'

const SUPERVISORS = {
  none: undefined,
  resume: SupervisorStrategy.resume,
  restart: SupervisorStrategy.restart(),
  limit: SupervisorStrategy.restart({ limit: 3, withinMs: 600_000 }),
  backoff: SupervisorStrategy.restartWithBackoff({ minMs: 1, maxMs: 20 }),
  stop: SupervisorStrategy.stop,
}
export const KINDS = [
  'local',
  'singleton',
  'sharded',
  'stored',
  'pipelined',
  'child',
  'routee',
] as const
const FAULTS = ['throw', 'reject', 'hang', 'start', 'stash'] as const

export interface Cell {
  readonly name: string
  readonly kind: (typeof KINDS)[number]
  readonly supervisor: keyof typeof SUPERVISORS
  readonly fault: (typeof FAULTS)[number]
  /** The number of bad requests. One is awaited before the next request is sent; ten are not. */
  readonly bad: 1 | 10
}

export const CELLS: readonly Cell[] = KINDS.flatMap((kind) =>
  (Object.keys(SUPERVISORS) as Cell['supervisor'][]).flatMap((supervisor) =>
    FAULTS.flatMap((fault) =>
      ([1, 10] as const).map((bad) => ({
        name: `${kind}_${supervisor}_${fault}_${bad}`,
        kind,
        supervisor,
        fault,
        bad,
      })),
    ),
  ),
)

/**
 * For each kind and supervisor: the next request's result after one failed handler and behind ten, then the result of a
 * request while the actor cannot start, and of one after its repair. `fresh` and `kept` are replies of a new and of the
 * old instance. A request that was forwarded to a stopped child times out, because another actor might still reply.
 */
const TABLE = `
  local     none,restart,limit,backoff  fresh              fresh              ASK_TIMED_OUT      served
  local     resume                      kept               kept               ASK_TIMED_OUT      served
  local     stop                        TARGET_TERMINATED  TARGET_TERMINATED  TARGET_TERMINATED  TARGET_TERMINATED
  singleton none,restart,limit,backoff  fresh              fresh              ASK_TIMED_OUT      served
  singleton resume                      kept               kept               ASK_TIMED_OUT      served
  singleton stop                        fresh              NOT_DELIVERED      NOT_DELIVERED      served
  sharded   none,restart                fresh              fresh              NOT_DELIVERED      served
  sharded   resume                      kept               kept               NOT_DELIVERED      served
  sharded   backoff                     fresh              fresh              ASK_TIMED_OUT      served
  sharded   limit,stop                  fresh              NOT_DELIVERED      NOT_DELIVERED      served
  child     none,stop                   ASK_TIMED_OUT      ASK_TIMED_OUT      ASK_TIMED_OUT      ASK_TIMED_OUT
  child     resume                      kept               kept               ASK_TIMED_OUT      ASK_TIMED_OUT
  child     restart                     fresh              fresh              ASK_TIMED_OUT      ASK_TIMED_OUT
  child     limit                       fresh              ASK_TIMED_OUT      ASK_TIMED_OUT      ASK_TIMED_OUT
  child     backoff                     fresh              fresh              ASK_TIMED_OUT      served
  routee    limit,stop                  kept               ASK_TIMED_OUT      ASK_TIMED_OUT      served
  routee    resume                      kept               kept               ASK_TIMED_OUT      served
  routee    none,restart,backoff        kept               fresh              ASK_TIMED_OUT      served`
  .trim()
  .split('\n')
  .map((line) => line.trim().split(/ +/) as [string, string, string, string, string, string])

/** Returns what `run` must return for the cell. Stored actors are sharded, and a pool has two routees. */
export function expectedOf({ kind, supervisor, fault, bad }: Cell): [string, string] {
  if (fault === 'stash') return ['MAILBOX_FULL', 'kept']
  const row = kind === 'stored' || kind === 'pipelined' ? 'sharded' : kind
  const [, , afterOne, behindTen, whileBroken, afterRepair] = TABLE.find(
    ([name, supervisors]) => name === row && supervisors.split(',').includes(supervisor),
  )!
  if (fault === 'start') return [whileBroken, afterRepair]
  return ['HANDLER_FAILED', bad === 1 ? afterOne : behindTen]
}

type Command = { type: Cell['fault'] | 'count'; replyTo: ActorRef<number> }
type Target = Askable<Command> & Pick<ActorRef<Command>, 'tell'>
type Control =
  | { type: 'Find'; name: string; replyTo: ActorRef<ActorRef<Command>> }
  | { type: 'Repair'; name: string; replyTo: ActorRef<'Repaired'> }

const HANDLER_TIMEOUT_MS = 100

/** The actors of `cells` run on the node with the role `host`. */
export function failingActors(cells: readonly Cell[] = CELLS) {
  const repaired = new Set<string>()

  function worker({ name, kind, fault, supervisor }: Cell, epoch = 0): Behavior<Command> {
    const behavior = Behaviors.setup<Command>((own) => {
      limitHandlers(own, HANDLER_TIMEOUT_MS)
      if (fault === 'start' && !repaired.has(name)) throw new Error('the start failed')
      let count = 0
      function run<T>(command: Command, context: ActorContext<Command>, done: T): T | Promise<T> {
        if (command.type === 'throw') throw new Error('thrown')
        if (command.type === 'reject') return Promise.reject(new Error('rejected'))
        if (command.type === 'hang') return new Promise(() => {})
        if (command.type === 'stash') context.stash(1).stash(command)
        else command.replyTo.tell(++count)
        return done
      }
      if (kind !== 'stored' && kind !== 'pipelined')
        return Behaviors.receive((command, context) => run(command, context, Behaviors.same))
      return DurableState.behavior<Command, number>({
        id: `cell|${name}`,
        epoch,
        empty: 0,
        pipelining: kind === 'pipelined',
        onCommand: (_, command, context) => run(command, context, Effect.none),
      })
    })
    const strategy = SUPERVISORS[supervisor]
    return strategy ? Behaviors.supervise(behavior).onFailure(strategy) : behavior
  }

  function topOf(cell: Cell): Behavior<Command> {
    if (cell.kind === 'routee') return Routers.pool(2, worker(cell))
    if (cell.kind !== 'child') return worker(cell)
    return Behaviors.setup((context) => {
      const child = context.spawn(worker(cell))
      return Behaviors.receive((command) => (child.tell(command), Behaviors.same))
    })
  }

  const Sharded = EntityType.create<Command>('sharded', ({ id, epoch }) =>
    worker(
      cells.find(({ name }) => name === id)!,
      epoch,
    ),
  )
  const actors = new Map(
    cells
      .filter(({ kind }) => !['sharded', 'stored', 'pipelined'].includes(kind))
      .map((cell) => [
        cell.name,
        actor(cell.name, () => topOf(cell), { role: 'host', singleton: cell.kind === 'singleton' }),
      ]),
  )
  const Controller = actor<Control>(
    'controller',
    () =>
      Behaviors.receive((message, context) => {
        if (message.type === 'Find') message.replyTo.tell(refOf(context, actors.get(message.name)!))
        else message.replyTo.tell((repaired.add(message.name), 'Repaired'))
        return Behaviors.same
      }),
    { role: 'host', singleton: true },
  )

  /** Returns the result of the first bad request, and that of the good request after it. */
  async function run(
    node: Pick<NodeContext, 'system'>,
    cell: Cell,
    timeoutMs: number,
  ): Promise<[string, string]> {
    const { name, kind, fault } = cell
    const controller = refOf(node, Controller)
    const definition = actors.get(name)
    let target: Target
    if (definition === undefined) target = refOf(node, Sharded, name)
    else if (kind === 'singleton') target = refOf(node, definition)
    else target = await request(controller, { type: 'Find', name }, { timeoutMs })
    const ask = (type: Command['type'], withinMs = timeoutMs) =>
      request(target, { type }, { timeoutMs: withinMs }).then(
        (count) => (count === 1 ? 'fresh' : 'kept'),
        ({ code }) => String(code),
      )
    if (fault === 'start') {
      const [first] = await Promise.all(Array.from({ length: cell.bad }, () => ask('count')))
      await request(controller, { type: 'Repair', name }, { timeoutMs })
      return [first!, (await ask('count')).replace(/fresh|kept/, 'served')]
    }
    for (let i = 0; i < (kind === 'routee' ? 2 : 1); i++) await ask('count')
    for (let i = 0; fault === 'stash' && i < (kind === 'routee' ? 2 : 1); i++)
      target.tell({ type: 'stash', replyTo: node.system.ignoreRef })
    const bad = Array.from({ length: cell.bad }, () => ask(fault))
    if (cell.bad === 1) await bad[0]
    const next = await ask('count')
    return [(await Promise.all(bad))[0]!, next]
  }

  const app = defineApp({
    name: 'failing',
    entities: { sharded: { type: Sharded, role: 'host' } },
    actors: [...actors.values(), Controller],
  })
  return { app, run }
}
