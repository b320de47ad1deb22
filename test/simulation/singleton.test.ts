import { localClusterSettings } from '@troupe/cluster'
import { afterEach, expect, it } from 'vitest'
import { SingletonManager } from '../../packages/cluster/src/singleton/singleton-manager.ts'
import { simulation } from '../kits/simulation.ts'
import { runSimulation } from '../kits/simulator.ts'
import { minorityWithoutDecider } from './minority-faults.ts'
import { oneSingleton } from './one-singleton.ts'
import { seeds } from './seeds.ts'

const WORLD = { nodes: 4, settings: localClusterSettings(), startWithin: 1_000 }

simulation(
  'a singleton never has two live instances under faults, its epoch increases, and it replies after the faults end',
  { ...WORLD, seeds: seeds(8, 3) },
  (world) => oneSingleton(world),
)

simulation(
  'the epoch of a singleton increases even when wall clocks jump or freeze',
  { ...WORLD, seeds: seeds(8, 3) },
  (world) =>
    oneSingleton(world, {
      kinds: ['ClockJump', 'ClockFreeze', 'Crash', 'BreakLinks', 'Partition'],
    }),
)

simulation(
  "a singleton on a partition's minority side stops before its successor starts, even if the other minority node crashes",
  { ...WORLD, nodes: 5, startWithin: 0, seeds: seeds(20) },
  (world) => oneSingleton(world, { plan: minorityWithoutDecider(world, world.nodes[0]) }),
)

const undo: (() => void)[] = []
afterEach(() => {
  for (const each of undo.splice(0)) each()
})

/** Puts a method in the place of the one of the manager for the duration of one test. */
function plant<K extends 'onMembersChanged' | 'receive'>(
  name: K,
  bug: (real: SingletonManager[K]) => SingletonManager[K],
): void {
  const real = Object.getOwnPropertyDescriptor(SingletonManager.prototype, name)
  if (real === undefined) throw new Error(`there is no ${name} to plant a bug into`)
  const value = bug(real.value as SingletonManager[K])
  Object.defineProperty(SingletonManager.prototype, name, { ...real, value })
  undo.push(() => Object.defineProperty(SingletonManager.prototype, name, real))
}

async function found(): Promise<string> {
  for (let seed = 1; seed <= 40; seed++) {
    const { error } = await runSimulation(seed, WORLD, (world) => oneSingleton(world))
    if (error instanceof Error && error.message.includes(' started while ')) return error.message
  }
  return 'nothing'
}

it('the singleton simulation detects two instances when a manager treats HandOverInProgress as HandOverDone', async () => {
  plant(
    'receive',
    (real) =>
      function early(this: SingletonManager, from, message, now) {
        const heard =
          message.type === 'HandOverInProgress'
            ? ({ type: 'HandOverDone', epoch: 0 } as const)
            : message
        return real.call(this, from, heard, now)
      },
  )

  expect(await found()).toContain(' started while ')
})

it('the singleton simulation detects two instances when a manager does not wait for removed members to stop', async () => {
  plant(
    'onMembersChanged',
    (real) =>
      function hasty(this: SingletonManager, members, now) {
        const safe = members.filter(({ status }) => status !== 'Down')
        return [...real.call(this, safe, now - 60_000), ...this.tick(now + 1)]
      },
  )

  expect(await found()).toContain(' started while ')
})
