/** The app of `app-stops`. Each job says how to work on it, and the actors report each step to the ledger. */
import { actor, defineApp, entity, UserError } from 'troupe'
import {
  type ActorContext,
  type ActorRef,
  type Behavior,
  Behaviors,
  Routers,
  type Signal,
  SupervisorStrategy,
} from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'
import { sleep } from '../troupe/app/watched-store.ts'
import { current, type Instance, type Job } from './app-stops-ledger.ts'

/** `Done` is the result of a pipe or a timer. */
export type Command = { type: 'Do' | 'Done'; job: Job; replyTo?: ActorRef<number> | undefined }
type Outcome = 'Finished' | 'Deferred' | 'Stash' | 'Unstash'

/** Creates the logic of one instance, which plain and stored actors share. */
function logicOf(context: ActorContext<Command>, parent?: Instance, passivate?: () => void) {
  const instance: Instance = { system: context.system, parent }
  const helpers: Partial<Record<Job['via'], ActorRef<Command>>> = {}
  let isBusy = false

  const finish = (job: Job): Outcome => {
    current.ledger.finish(job, instance)
    if (job.ending === 'throw') throw new Error('a bad job')
    if (job.style !== 'stash') return 'Finished'
    isBusy = false
    return 'Unstash'
  }

  const handle = (command: Command): Outcome | Promise<Outcome> => {
    const { job } = command
    if (command.type === 'Done') return finish(job)
    if (job.passivates && passivate !== undefined) {
      instance.hasPassivated = true
      passivate()
    }
    if (job.via !== 'self' && parent === undefined) {
      const child = supervised(worker(instance))
      helpers[job.via] ??= context.spawn(
        job.via === 'pool' ? Routers.pool(2, child) : child,
        job.via,
      )
      helpers[job.via]!.tell(command)
      return 'Deferred'
    }
    if (job.style === 'stash' && isBusy) return (current.ledger.stash(job, instance), 'Stash')
    current.ledger.start(job, instance)
    if (job.style === 'await') return job.ms ? sleep(job.ms).then(() => finish(job)) : finish(job)
    const done = (): Command => ({ ...command, type: 'Done' })
    if (job.style === 'timer') context.timers.startSingleTimer(String(job.id), done(), job.ms)
    else context.pipeToSelf(sleep(job.ms), done, done)
    isBusy ||= job.style === 'stash'
    return 'Deferred'
  }

  return {
    /** A synchronous handler stays synchronous. */
    handle<T>(command: Command, then: (outcome: Outcome) => T): T | Promise<T> {
      current.ledger.receive(command.job, instance)
      const outcome = handle(command)
      return typeof outcome === 'string' ? then(outcome) : outcome.then(then)
    },
    signal({ type }: Signal): void {
      if (type === 'PostStop' || type === 'PreRestart') current.ledger.end(instance)
    },
  }
}

function supervised(behavior: Behavior<Command>): Behavior<Command> {
  return Behaviors.supervise(behavior).onFailure(SupervisorStrategy.restart())
}

function worker(parent?: Instance, passivate?: () => void): Behavior<Command> {
  return Behaviors.setup((context) => {
    const logic = logicOf(context, parent, passivate)
    const stash = context.stash(8)
    return Behaviors.receive<Command>(
      (command) =>
        logic.handle(command, (outcome) => {
          if (outcome === 'Stash') stash.stash(command)
          else if (outcome !== 'Deferred') command.replyTo?.tell(command.job.id)
          return outcome === 'Unstash' ? stash.unstashAll<Command>(Behaviors.same) : Behaviors.same
        }),
      (signal) => (logic.signal(signal), Behaviors.unhandled),
    )
  })
}

export const Local = actor<Command>('local', () => worker())
export const Single = actor<Command>('singleton', () => worker(), { singleton: true })
export const Sharded = EntityType.create<Command>('sharded', (self) =>
  worker(undefined, () => self.passivate()),
)
export const Stored = EntityType.create<Command>('stored', (self) =>
  Behaviors.setup((context) => {
    const logic = logicOf(context, undefined, () => self.passivate())
    return DurableState.behavior<Command, number>({
      id: `stored|${self.id}`,
      epoch: self.epoch,
      empty: 0,
      onCommand: (writes, command) =>
        logic.handle(command, (outcome) => {
          if (outcome === 'Stash') return Effect.stash
          if (outcome === 'Deferred') return Effect.none
          const reply = () => {
            command.replyTo?.tell(command.job.id)
            return outcome === 'Unstash' ? Effect.unstashAll : Effect.none
          }
          return command.job.ending === 'write' ? Effect.persist(writes + 1, reply) : reply()
        }),
      onSignal: (_, signal) => (logic.signal(signal), Behaviors.unhandled),
    })
  }),
)

const account = entity('entity', {
  state: { writes: 0 },
  deps: {} as { node: Instance },
  methods: {
    async work(self, job: Job): Promise<number> {
      const instance = { ...self.deps.node }
      current.ledger.start(job, instance)
      if (job.ms > 0) await sleep(job.ms)
      current.ledger.finish(job, instance)
      if (job.ending === 'throw') throw job.id % 2 ? new UserError('BAD') : new Error('a bad job')
      if (job.ending === 'write') self.state.writes++
      return job.id
    },
  },
})

export function appOf() {
  const settings = { shards: 6, passivateAfterMs: 4_000, entitiesMax: 2 }
  return defineApp({
    name: 'stops',
    entities: { sharded: { type: Sharded, settings }, stored: { type: Stored, settings }, account },
    actors: [Local, Single],
    deps: { node: (node) => ({ system: node.system }) },
  })
}
