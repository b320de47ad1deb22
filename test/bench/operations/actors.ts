import {
  type ActorContext,
  type ActorRef,
  type ActorSystem,
  type Behavior,
  Behaviors,
  CircuitBreaker,
  eventKind,
  Receptionist,
  request,
  Routers,
  RoutingStrategy,
  ServiceKey,
  SupervisorStrategy,
  Topic,
} from 'troupe/actor'
import {
  ConsumerController,
  type Delivery,
  ProducerController,
  type RequestNext,
} from 'troupe/actor/delivery'
import { BenchSystem } from '../harness/bench-system.ts'
import { verify } from '../harness/measure.ts'
import { emitToAll, mapChurn, oneTurn } from './baselines.ts'
import {
  Arrivals,
  constant,
  group,
  linear,
  names,
  PATIENT,
  pick,
  type Prepare,
  type Step,
  times,
} from './operation.ts'

export type Echo = { readonly n: number; readonly replyTo: ActorRef<number> }

export const echo: Behavior<Echo> = Behaviors.receive(({ n, replyTo }) => {
  replyTo.tell(n)
  return Behaviors.same
})

export async function askEcho(ref: Pick<ActorRef<Echo>, 'ask'>, n: number): Promise<void> {
  verify('reply', await ref.ask<number>((replyTo) => ({ n, replyTo }), PATIENT), n)
}

type Job = (context: ActorContext<unknown>) => void

/** A system whose actors count the messages that they receive. */
class Stage extends BenchSystem {
  readonly arrivals = new Arrivals()
  readonly sink: Behavior<unknown> = Behaviors.receive(() => {
    this.arrivals.add()
    return Behaviors.same
  })

  sinks(count: number): ActorRef<unknown>[] {
    return times(count, () => this.start(this.sink))
  }

  /** Returns a function that runs a job in the turn of one actor. That actor counts its other messages. */
  host(): (job: Job) => Promise<void> {
    const ref = this.start(
      Behaviors.receive<unknown>((message, context) => {
        if (typeof message === 'function') message(context)
        else this.arrivals.add()
        return Behaviors.same
      }),
    )
    return (job) =>
      new Promise((resolve) => ref.tell((context: ActorContext<unknown>) => resolve(job(context))))
  }
}

const staged =
  (prepare: (size: number, stage: Stage) => Step | Promise<Step>): Prepare<unknown> =>
  (size, scope) => {
    const stage = scope.adopt(new Stage(), (each) => each.close())
    stage.open()
    return prepare(size, stage)
  }

const pool = (strategy: RoutingStrategy<Echo>) =>
  staged((size, stage) => {
    const router = stage.start(Routers.pool(size, echo, { strategy }))
    return (i) => askEcho(router, i)
  })
const byNumber = RoutingStrategy.consistentHashing<Echo>(({ n }) => `${n}`)

/** Starts `size` services, and a group router of them. */
function services(size: number, stage: Stage, strategy: RoutingStrategy<Echo>) {
  const receptionist = Receptionist.get(stage.system)
  const refs = times(size, () => stage.start(echo))
  for (const ref of refs) receptionist.register(Echoes, ref)
  return { receptionist, refs, router: stage.start(Routers.group(Echoes, { strategy })) }
}

async function verifyServices(system: ActorSystem, expected: number): Promise<void> {
  const { serviceInstances } = await Receptionist.get(system).find(Echoes, PATIENT)
  verify('services', serviceInstances.length, expected)
}

function topicOf(subscribers: readonly ActorRef<unknown>[], stage: Stage) {
  const topic = stage.start(Topic.create<number>('news'))
  for (const subscriber of subscribers) topic.tell({ type: 'Subscribe', subscriber })
  return topic
}

const Echoes = ServiceKey.create<Echo>('echoes')
const News = eventKind<number>('news')
const HOUR_MS = 3_600_000

export const actors = group('actors', () => {}, [
  linear(
    'tell, a burst',
    100,
    emitToAll,
    staged((size, stage) => {
      const ref = stage.start(stage.sink)
      return () => (times(size, (i) => ref.tell(i)), stage.arrivals.take(size))
    }),
  ),
  constant(
    'ask, among actors',
    100,
    oneTurn,
    staged((size, stage) => {
      const refs = times(size, () => stage.start(echo))
      return (i) => askEcho(pick(refs, i), i)
    }),
  ),
  linear(
    'ask, all at once',
    100,
    emitToAll,
    staged((size, stage) => {
      const ref = stage.start(echo)
      return () => Promise.all(times(size, (i) => askEcho(ref, i)))
    }),
  ),
  linear(
    'request, all at once',
    100,
    emitToAll,
    staged((size, stage) => {
      const ref = stage.start(echo)
      return () =>
        Promise.all(
          times(size, async (n) => verify('reply', await request(ref, { n }, PATIENT), n)),
        )
    }),
  ),
  linear(
    'context.ask, all at once',
    100,
    emitToAll,
    staged((size, stage) => {
      const [inTurn, ref] = [stage.host(), stage.start(echo)]
      const ask = (context: ActorContext<unknown>, n: number) =>
        context.ask(
          ref,
          (replyTo: ActorRef<number>) => ({ n, replyTo }),
          PATIENT,
          (reply) => verify('reply', reply, n) ?? n,
          String,
        )
      return () =>
        inTurn((context) => times(size, (n) => ask(context, n))).then(() =>
          stage.arrivals.take(size),
        )
    }),
  ),
  linear(
    'pipeToSelf, all at once',
    100,
    emitToAll,
    staged((size, stage) => {
      const inTurn = stage.host()
      return () =>
        inTurn((context) =>
          times(size, (n) => context.pipeToSelf(Promise.resolve(n), Number, String)),
        ).then(() => stage.arrivals.take(size))
    }),
  ),
  constant(
    'spawn, watch and stop, among children',
    100,
    oneTurn,
    staged(async (size, stage) => {
      const inTurn = stage.host()
      await inTurn((context) =>
        times(size, () => context.watchWith(context.spawn(echo), 'stopped')),
      )
      return (i) =>
        inTurn((context) => {
          context.watchWith(context.spawn(echo, `child-${i}`), 'stopped')
          context.stop(context.child(`child-${i}`)!)
        }).then(() => stage.arrivals.take())
    }),
  ),
  linear(
    'spawn and stop a parent of children',
    100,
    emitToAll,
    staged((size, stage) => async () => {
      const before = stage.system.metrics.actorsStopped
      await stage.terminated(
        stage.start(
          Behaviors.setup((context) => (times(size, () => context.spawn(echo)), Behaviors.stopped)),
        ),
      )
      verify('children stopped', stage.system.metrics.actorsStopped - before > size, true)
    }),
  ),
  linear(
    'watch an actor that stops, by watchers',
    100,
    emitToAll,
    staged((size, stage) => {
      const watchers = times(size, () => stage.host())
      return async () => {
        const ref = stage.start(Behaviors.receive<'stop'>(() => Behaviors.stopped))
        await Promise.all(
          watchers.map((inTurn) => inTurn((context) => context.watchWith(ref, 'stopped'))),
        )
        ref.tell('stop')
        await stage.arrivals.take(size)
      }
    }),
  ),
  constant(
    'restart, among actors',
    100,
    oneTurn,
    staged((size, stage) => {
      const failing = Behaviors.receive<Echo>(({ n, replyTo }) => {
        replyTo.tell(n)
        throw new Error('planned')
      })
      const refs = times(size, () =>
        stage.start(Behaviors.supervise(failing).onFailure(SupervisorStrategy.restart())),
      )
      return async (i) => (
        await askEcho(pick(refs, i), i),
        verify('failures', stage.system.metrics.failures, i + 1)
      )
    }),
  ),
  constant(
    'replace a timer, among timers',
    100,
    oneTurn,
    staged(async (size, stage) => {
      const [inTurn, keys] = [stage.host(), names(size)]
      await inTurn(({ timers }) =>
        keys.forEach((key) => timers.startSingleTimer(key, key, HOUR_MS)),
      )
      return (i) =>
        inTurn(({ timers }) => {
          timers.cancel(pick(keys, i))
          timers.startSingleTimer(pick(keys, i), i, HOUR_MS)
          verify('timer', timers.isTimerActive(pick(keys, i)), true)
        })
    }),
  ),
  linear(
    'start and fire timers',
    100,
    emitToAll,
    staged((size, stage) => {
      const [inTurn, keys] = [stage.host(), names(size)]
      return () =>
        inTurn(({ timers }) => keys.forEach((key) => timers.startSingleTimer(key, key, 1))).then(
          () => stage.arrivals.take(size),
        )
    }),
  ),
  ...(['unstashAll', 'unstash one by one'] as const).map((name) =>
    linear(
      `stash and ${name}`,
      100,
      emitToAll,
      staged((size, stage) => () => {
        const ref = stage.start(
          Behaviors.setup<number>((context) => {
            const stash = context.stash(size)
            const draining: Behavior<number> = Behaviors.receive((n) => {
              stage.arrivals.add()
              if (n === size - 1) return Behaviors.stopped
              return name === 'unstashAll' ? Behaviors.same : stash.unstash(1, draining)
            })
            return Behaviors.receive((n) => {
              stash.stash(n)
              if (!stash.isFull) return Behaviors.same
              return name === 'unstashAll' ? stash.unstashAll(draining) : stash.unstash(1, draining)
            })
          }),
        )
        times(size, (n) => ref.tell(n))
        return stage.arrivals.take(size)
      }),
    ),
  ),
  constant('pool, round robin', 10, oneTurn, pool(RoutingStrategy.roundRobin())),
  constant('pool, random', 10, oneTurn, pool(RoutingStrategy.random())),
  constant('pool, consistent hashing', 10, oneTurn, pool(byNumber)),
  linear(
    'pool, consistent hashing, start and stop',
    10,
    emitToAll,
    staged((size, stage) => {
      const inTurn = stage.host()
      return async (i) => {
        let router!: ActorRef<Echo>
        await inTurn((context) =>
          context.watchWith(
            (router = context.spawn(Routers.pool(size, echo, { strategy: byNumber }))),
            'stopped',
          ),
        )
        await askEcho(router, i)
        await inTurn((context) => context.stop(router))
        await stage.arrivals.take()
      }
    }),
  ),
  constant(
    'group, round robin',
    10,
    oneTurn,
    staged((size, stage) => {
      const { router } = services(size, stage, RoutingStrategy.roundRobin())
      return (i) => askEcho(router, i)
    }),
  ),
  // A listing holds all services.
  linear(
    'group, consistent hashing, a routee leaves and joins',
    10,
    emitToAll,
    staged((size, stage) => {
      const { receptionist, refs, router } = services(size, stage, byNumber)
      return async (i) => {
        for (const change of ['deregister', 'register'] as const) {
          receptionist[change](Echoes, pick(refs, i))
          await verifyServices(stage.system, change === 'register' ? size : size - 1)
          await askEcho(router, i)
        }
      }
    }),
  ),
  constant(
    'receptionist, deregister and register',
    10,
    oneTurn,
    staged((size, stage) => {
      const [receptionist, refs, replyTo] = [
        Receptionist.get(stage.system),
        times(size, () => stage.start(echo)),
        stage.start(stage.sink),
      ]
      for (const ref of refs) receptionist.register(Echoes, ref)
      return (i) => {
        receptionist.deregister(Echoes, pick(refs, i), replyTo)
        receptionist.register(Echoes, pick(refs, i), replyTo)
        return stage.arrivals.take(2)
      }
    }),
  ),
  linear(
    'receptionist, find',
    10,
    emitToAll,
    staged((size, stage) => {
      services(size, stage, RoutingStrategy.roundRobin())
      return () => verifyServices(stage.system, size)
    }),
  ),
  linear(
    'topic, publish',
    100,
    emitToAll,
    staged((size, stage) => {
      const topic = topicOf(stage.sinks(size), stage)
      return (message) => (topic.tell({ type: 'Publish', message }), stage.arrivals.take(size))
    }),
  ),
  constant(
    'topic, unsubscribe and subscribe',
    100,
    oneTurn,
    staged((size, stage) => {
      const refs = stage.sinks(size)
      const topic = topicOf(refs, stage)
      return async (i) => {
        for (const type of ['Unsubscribe', 'Subscribe'] as const)
          topic.tell({ type, subscriber: pick(refs, i) })
        verify(
          'subscribers',
          (await request(topic, { type: 'GetTopicStats' }, PATIENT)).localSubscribers,
          size,
        )
      }
    }),
  ),
  linear(
    'event stream, publish',
    100,
    emitToAll,
    staged((size, stage) => {
      for (const ref of stage.sinks(size)) stage.system.eventStream.subscribe(News, ref)
      return (i) => (stage.system.eventStream.publish(News, i), stage.arrivals.take(size))
    }),
  ),
  constant(
    'event stream, unsubscribe and subscribe',
    100,
    mapChurn,
    staged((size, stage) => {
      const [{ eventStream }, refs] = [stage.system, stage.sinks(size)]
      for (const ref of refs) eventStream.subscribe(News, ref)
      return (i) => {
        eventStream.unsubscribe(News, pick(refs, i))
        eventStream.subscribe(News, pick(refs, i))
        verify('subscribers', eventStream.subscriberCount(News), size)
      }
    }),
  ),
  linear(
    'circuit breaker, all at once',
    100,
    emitToAll,
    staged((size, { system }) => {
      const breaker = new CircuitBreaker(system, 'breaker', {
        maxFailures: 5,
        callTimeoutMs: HOUR_MS,
        resetTimeoutMs: HOUR_MS,
      })
      return () =>
        Promise.all(
          times(size, async (n) => verify('result', await breaker.call(async () => n), n)),
        )
    }),
  ),
  linear(
    'reliable delivery, a burst',
    100,
    emitToAll,
    staged((size, stage) => {
      const consumer = stage.start(ConsumerController.create<number>())
      const producer = stage.start(ProducerController.create<number>('numbers'))
      let [sent, wanted] = [0, 0]
      let demand: ActorRef<number> | undefined
      const send = () => {
        if (demand === undefined || sent === wanted) return
        demand.tell(++sent)
        demand = undefined
      }
      consumer.tell({
        type: 'Start',
        deliverTo: stage.start(
          Behaviors.receive<Delivery<number>>(({ message, seqNr, confirmTo }) => {
            if (message === seqNr) stage.arrivals.add()
            confirmTo.tell({ type: 'Confirmed', seqNr })
            return Behaviors.same
          }),
        ),
      })
      producer.tell({
        type: 'Start',
        producer: stage.start(
          Behaviors.receive<RequestNext<number>>(({ sendNextTo }) => {
            demand = sendNextTo
            send()
            return Behaviors.same
          }),
        ),
      })
      producer.tell({ type: 'RegisterConsumer', consumer })
      return () => ((wanted += size), send(), stage.arrivals.take(size))
    }),
  ),
])
