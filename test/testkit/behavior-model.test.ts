import { type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit, BehaviorTestKit } from '@troupe/testkit'
import { KeyedRandom } from '@troupe/testkit/spi'
import { describe, expect, it } from 'vitest'

type Command =
  | { readonly type: 'Note'; readonly id: number }
  | { readonly type: 'Close' | 'Open'; readonly id: number }
  | { readonly type: 'Fail'; readonly id: number }
  | { readonly type: 'TellSelf'; readonly id: number }
  | { readonly type: 'StartTimer'; readonly id: number; readonly mode: 'Single' | 'Repeated' }
  | { readonly type: 'CancelTimer'; readonly id: number }
  | { readonly type: 'SetTimeout'; readonly id: number }
  | { readonly type: 'SpawnChild' | 'StopChild'; readonly id: number }

const types = [
  'Note',
  'Close',
  'Open',
  'Fail',
  'TellSelf',
  'StartTimer',
  'CancelTimer',
  'SetTimeout',
  'SpawnChild',
  'StopChild',
] as const

/** A behavior that uses most of what there is, and writes down what it sees. */
function busy(notes: string[]): Behavior<Command> {
  const started = Behaviors.setup<Command>((context) => {
    notes.push('started')
    const stash = context.stash(3)
    const behavior = (isOpen: boolean): Behavior<Command> =>
      Behaviors.receive(
        (message) => {
          if (!isOpen && message.type !== 'Open' && message.type !== 'Fail') {
            stash.stash(message)
            return Behaviors.same
          }
          notes.push(`${message.type} ${message.id}`)
          const note: Command = { type: 'Note', id: message.id + 1_000 }
          switch (message.type) {
            case 'Note':
              return message.id % 7 === 0 ? Behaviors.unhandled : Behaviors.same
            case 'Close':
              return behavior(false)
            case 'Open':
              return stash.unstashAll(behavior(true))
            case 'Fail':
              throw new Error(`failed at ${message.id}`)
            case 'TellSelf':
              context.self.tell(note)
              return Behaviors.same
            case 'StartTimer':
              if (message.mode === 'Single') context.timers.startSingleTimer('t', note, 70)
              else context.timers.startTimerWithFixedDelay('t', note, 90)
              return Behaviors.same
            case 'CancelTimer':
              context.timers.cancel('t')
              return Behaviors.same
            case 'SetTimeout':
              context.setReceiveTimeout(130, note)
              return Behaviors.same
            case 'SpawnChild':
              if (context.child('c') === undefined) {
                context.watchWith(context.spawn(Behaviors.empty, 'c'), note)
              }
              return Behaviors.same
            case 'StopChild': {
              const child = context.child('c')
              if (child !== undefined) context.stop(child)
              return Behaviors.same
            }
            default:
              return message satisfies never
          }
        },
        (signal) => {
          notes.push(signal.type)
          return Behaviors.same
        },
      )
    return behavior(true)
  })
  return Behaviors.supervise(started).onFailure(SupervisorStrategy.restart())
}

type Step = { readonly command: Command } | { readonly passesMs: number }

function script(seed: number): Step[] {
  const random = new KeyedRandom(seed)
  return Array.from({ length: 60 }, (_, id): Step => {
    if (random.next() < 0.3) return { passesMs: random.below(100) }
    const type = types[random.below(types.length)] as Command['type']
    const mode = random.next() < 0.5 ? 'Single' : 'Repeated'
    return { command: { type, id, mode } as Command }
  })
}

function byItself(steps: readonly Step[]): string[] {
  const notes: string[] = []
  const kit = BehaviorTestKit.create(busy(notes))
  for (const step of steps) {
    if ('command' in step) kit.run(step.command)
    else kit.advance(step.passesMs)
    kit.runAll()
  }
  return [...notes, `unhandled ${kit.unhandled.length}`]
}

async function inASystem(steps: readonly Step[]): Promise<string[]> {
  const notes: string[] = []
  await using kit = ActorTestKit.create()
  const ref = kit.spawn(busy(notes))
  for (const step of steps) {
    if ('command' in step) ref.tell(step.command)
    else await kit.clock.advance(step.passesMs)
    await kit.settle()
  }
  return [...notes, `unhandled ${kit.unhandled.length}`]
}

describe('BehaviorTestKit compared with a real actor system', () => {
  it('delivers the same messages and signals in the same order for 200 random scripts', async () => {
    const seen = new Set<string>()
    for (let seed = 0; seed < 200; seed++) {
      const steps = script(seed)

      const notes = byItself(steps)

      expect(notes, `seed ${seed}`).toEqual(await inASystem(steps))
      for (const note of notes) seen.add(note.split(' ')[0] as string)
    }
    expect([...seen].toSorted()).toEqual(
      [...types, 'PreRestart', 'started', 'unhandled'].toSorted(),
    )
  })
})
