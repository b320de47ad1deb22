import { defineApp } from 'troupe'
import { afterEach, expect, it, vi } from 'vitest'
import { sourcesIn } from '../repo/repository.ts'
import { seedList } from '../simulation/seeds.ts'
import { checkSimulation, simulateApp } from './simulator.ts'

afterEach(() => void vi.unstubAllEnvs())

it('the simulations import the simulator from test/kits', () => {
  const simulator =
    /^import \{[^}]*\b(simulation|runSimulation|checkSimulation|simulateApp)\b[^}]*\} from '@?troupe/m
  const sources = sourcesIn(['test/simulation'])

  expect(sources.length).toBeGreaterThan(50)
  expect(
    sources.filter(({ text }) => simulator.test(text)).map(({ path }) => path),
    'In these files, import the simulator from test/kits/; see test/README.md',
  ).toEqual([])
})

it.each([
  [{}, [1, 2, 3, 4]],
  [{ TROUPE_FIRST_SEED: '270040001' }, [270040001, 270040002, 270040003, 270040004]],
  [{ TROUPE_FIRST_SEED: '270040001', TROUPE_SEED: '7' }, [7]],
  [{ TROUPE_FIRST_SEED: '270040001', TROUPE_SEEDS: '2' }, [270040001, 270040002]],
])('with the variables %j, a simulation of four seeds runs %j', async (variables, expected) => {
  for (const name of ['TROUPE_FIRST_SEED', 'TROUPE_SEED', 'TROUPE_SEEDS'])
    vi.stubEnv(name, (variables as Record<string, string>)[name])
  const [ofCluster, ofApp] = [[] as number[], [] as number[]]
  const options = { nodes: 1, seeds: 4 }

  await checkSimulation('seeds', options, async ({ seed }) => void ofCluster.push(seed))
  await simulateApp(defineApp({ name: 'app' }), options, async ({ seed }) => void ofApp.push(seed))

  expect([ofCluster, ofApp, seedList(4)]).toEqual([expected, expected, expected])
})

it.each([
  [{}, [false, true, true, false]],
  [{ arbiter: false }, [false, false, false, false]],
])('with the options %j, these of four seeds run on the arbiter: %j', async (options, expected) => {
  const found: boolean[] = []
  await checkSimulation('halves', { nodes: 1, seeds: 4, ...options }, async ({ nodes }) => {
    found.push(nodes[0].cluster.settings.arbiter !== undefined)
  })
  expect(found).toEqual(expected)
})
