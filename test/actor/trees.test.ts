import { type ActorRef, type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

// Invariants over random faults: whole families that fail in handlers, starts and last signals.

const WIDTH = 3
const DEPTH = 3

/** What lives at each path, and what was wrong about it. */
class Registry {
  readonly live = new Set<string>()
  readonly refs = new Map<string, ActorRef<Command>>()
  readonly violations: string[] = []
  starts = 0

  /** A behavior is about to be made at `path`. */
  starting(path: string): void {
    this.starts++
    if (this.live.has(path)) this.violations.push(`${path} starts while it lives`)
    for (const each of this.live) {
      if (each.startsWith(`${path}/`)) this.violations.push(`${path} starts while ${each} lives`)
    }
  }

  begin(path: string, ref: ActorRef<Command>): void {
    this.live.add(path)
    this.refs.set(path, ref)
  }

  end(path: string, signal: string): void {
    if (!this.live.delete(path)) this.violations.push(`${path} hears ${signal} and does not live`)
    if (signal !== 'PostStop') return
    for (const each of this.live) {
      if (each.startsWith(`${path}/`)) this.violations.push(`${path} ends before ${each}`)
    }
  }
}

type Command = 'work' | 'fail' | 'fail later' | 'stop a child'

interface Faults {
  on: boolean
  below(bound: number): number
}

/** Fails here and there; starts again at once or after a pause, each time with all its children. */
function member(registry: Registry, faults: Faults, depth: number): Behavior<Command> {
  const isUnlucky = (chance: number): boolean => faults.on && faults.below(chance) === 0
  return Behaviors.supervise(
    Behaviors.setup<Command>((context) => {
      const { path } = context.self
      registry.starting(path)
      if (isUnlucky(20)) throw new Error('cannot start')
      for (let i = 0; depth > 0 && i < WIDTH; i++) {
        context.spawn(member(registry, faults, depth - 1), `c${i}`)
        if (isUnlucky(60)) throw new Error('cannot start the rest')
      }
      registry.begin(path, context.self)
      let isAtWork = false
      return Behaviors.receive<Command>(
        async (message) => {
          if (isAtWork) registry.violations.push(`${path} is entered twice`)
          isAtWork = true
          try {
            if (message === 'fail') throw new Error('as told')
            await Promise.resolve()
            if (message === 'fail later') throw new Error('as told')
            const [child] = context.children
            if (message === 'stop a child' && child !== undefined && faults.on) context.stop(child)
            return Behaviors.same
          } finally {
            isAtWork = false
          }
        },
        (signal) => {
          if (signal.type === 'PostStop' || signal.type === 'PreRestart') {
            registry.end(path, signal.type)
            if (isUnlucky(4)) throw new Error('no good end')
          }
          return Behaviors.same
        },
      )
    }),
  ).onFailure(
    depth % 2 === 1
      ? SupervisorStrategy.restart({ limit: 1_000_000 })
      : SupervisorStrategy.restartWithBackoff({ minMs: 2, maxMs: 20 }),
  )
}

/** The paths of a whole family. */
function family(path: string, depth: number): string[] {
  const below = depth === 0 ? [] : Array.from({ length: WIDTH }, (_, i) => `${path}/c${i}`)
  return [path, ...below.flatMap((each) => family(each, depth - 1))]
}

describe.each([1, 2, 3, 4, 5, 6])('an actor tree with random failures (seed %i)', (seed) => {
  it('has at most one live actor per path, stops children before parents, and recovers fully when the failures end', async () => {
    await using kit = ActorTestKit.create({ seed })
    const random = kit.system.platform.random.fork('faults')
    const registry = new Registry()
    const faults: Faults = { on: true, below: (bound) => random.below(bound) }
    const top = kit.spawn(member(registry, faults, DEPTH), 'top')
    const all = family('/user/top', DEPTH)
    const commands: Command[] = ['work', 'work', 'fail', 'fail later', 'stop a child']
    await kit.clock.advance(50)

    for (let i = 0; i < 1_500; i++) {
      const path = all[random.below(all.length)] ?? ''
      registry.refs.get(path)?.tell(commands[random.below(commands.length)] ?? 'work')
      if (random.below(3) === 0) await kit.clock.advance(random.below(8))
    }
    faults.on = false
    await kit.clock.advance('10s')
    // Children that were stopped are missed until their parents start again.
    top.tell('fail')
    await kit.clock.advance('10s')

    expect(registry.violations).toEqual([])
    expect([...registry.live].toSorted()).toEqual(all.toSorted())
    expect(registry.starts).toBeGreaterThan(5 * all.length)
    await kit.shutdown()
    expect([...registry.live]).toEqual([])
    expect(registry.violations).toEqual([])
    expect(kit.clock.timers.size).toBe(0)
  })
})

describe.each([1, 2, 3, 4])(
  'actors that watch and unwatch at random while their targets stop (seed %i)',
  (seed) => {
    it('receive Terminated once for each watched actor that stops, and never for an unwatched actor', async () => {
      await using kit = ActorTestKit.create({ seed })
      const random = kit.system.platform.random.fork('watches')
      type Order =
        | { readonly type: 'Watch' | 'Unwatch'; readonly target: ActorRef<never> }
        | { readonly type: 'Wait'; readonly work: Promise<void> }
      const violations: string[] = []
      /** By watcher: the targets whose end it is to hear of once. */
      const expected: Set<ActorRef<never>>[] = Array.from({ length: 8 }, () => new Set())
      let heard = 0
      const watchers = expected.map((mine, index) =>
        kit.spawn(
          Behaviors.receive<Order>(
            (order, context) => {
              if (order.type === 'Wait') return order.work.then(() => Behaviors.same)
              if (order.type === 'Watch') {
                context.watch(order.target)
                mine.add(order.target)
              } else {
                context.unwatch(order.target)
                mine.delete(order.target)
              }
              return Behaviors.same
            },
            (signal) => {
              if (signal.type !== 'Terminated') return Behaviors.same
              heard++
              if (!mine.delete(signal.ref)) violations.push(`${index} hears of ${signal.ref.path}`)
              return Behaviors.same
            },
          ),
        ),
      )
      const targets: ActorRef<'stop'>[] = []
      const spawn = (): ActorRef<'stop'> =>
        kit.spawn(Behaviors.receive<'stop'>(() => Behaviors.stopped))
      for (let i = 0; i < 20; i++) targets.push(spawn())
      const open: (() => void)[] = []

      for (let i = 0; i < 20_000; i++) {
        const target = targets[random.below(targets.length)] as ActorRef<'stop'>
        const watcher = watchers[random.below(watchers.length)] as ActorRef<Order>
        const dice = random.below(100)
        if (dice < 50) watcher.tell({ type: 'Watch', target })
        else if (dice < 80) watcher.tell({ type: 'Unwatch', target })
        else if (dice < 85) target.tell('stop')
        else if (dice < 88) targets[random.below(targets.length)] = spawn()
        else if (dice < 90) {
          // While the watcher waits, orders and ends pile up in its mailbox.
          watcher.tell({ type: 'Wait', work: new Promise((resolve) => open.push(resolve)) })
        } else if (dice < 95) open.shift()?.()
        else await kit.settle()
      }
      for (const each of open) each()
      await kit.settle()
      for (const each of targets) each.tell('stop')
      await kit.settle()

      expect(violations).toEqual([])
      // What is still watched now was replaced before it was stopped.
      const isAlive = (ref: ActorRef<never>): boolean =>
        !(ref as unknown as { readonly isTerminated: boolean }).isTerminated
      expect(expected.flatMap((mine) => [...mine]).filter((ref) => !isAlive(ref))).toEqual([])
      expect(heard).toBeGreaterThan(1_000)
    }, 30_000)
  },
)
