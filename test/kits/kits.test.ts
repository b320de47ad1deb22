import { featureFlagsOf } from '@troupe/actor/spi'
import { afterEach, expect, it, vi } from 'vitest'
import { sourcesIn } from '../repo/repository.ts'
import { seedList } from '../simulation/seeds.ts'
import { defineApp } from './app.ts'
import { NEWEST_DEFAULTS } from './defaults.ts'
import { checkSimulation, simulateApp } from './simulator.ts'

afterEach(() => void vi.unstubAllEnvs())

/** Apps that tests copy into a project, or that users read. They cannot import the constant. */
const STANDALONE =
  /^(examples\/[^/]+\/app|packages\/troupe\/template\/app|apps\/ad-server\/src\/app|test\/(processes\/support\/.*-sample|troupe\/edge\/app|simulation\/cluster-size-app))\.ts$/
/** These test released programs, users' own calls, or speed in comparison with older releases. */
const AS_RELEASED =
  /^test\/(acceptance|bench|compat|kits|repo)\/|\/\.|\/(checks-fail|define-app|actor\/types)\.test\.ts$|\/(runtime-node|failing-actors)\.ts$/
const sources = sourcesIn(['apps', 'examples', 'packages/troupe/template', 'test'])

/** Leaves out the programs that a test has as text. */
const importsOf = (text: string) => text.split(/^(?:const|export|function|it|describe)\b/m)[0]!

it('NEWEST_DEFAULTS is the last value that the runtime accepts', () => {
  expect(
    () => featureFlagsOf('unknown'),
    'Update NEWEST_DEFAULTS in test/kits/defaults.ts',
  ).toThrow(`'${NEWEST_DEFAULTS}' or omitted`)
})

it('the template, the examples, the ad server and the sample apps of tests set the newest defaults', () => {
  const apps = sources.filter(({ path }) => STANDALONE.test(path))
  expect(apps.length).toBeGreaterThan(15)
  const older = apps.filter(({ text }) => !text.includes(`defaults: '${NEWEST_DEFAULTS}'`))
  expect(
    older.map(({ path }) => path),
    `Set defaults: '${NEWEST_DEFAULTS}' in these apps`,
  ).toEqual([])
})

it('tests import the kits, defineApp and the simulator from test/kits', () => {
  const names =
    /^import \{[^}]*(?<!type )\b(ActorSystem|ActorTestKit|BehaviorTestKit|TestCluster|defineApp)\b[^}]*\} from '@?troupe/m
  const simulator =
    /^import \{[^}]*\b(simulation|runSimulation|checkSimulation|simulateApp)\b[^}]*\} from '@?troupe/m
  const found = sources.filter(
    ({ path, text }) =>
      path.startsWith('test/') &&
      !AS_RELEASED.test(path) &&
      !STANDALONE.test(path) &&
      (names.test(importsOf(text)) ||
        (path.startsWith('test/simulation/') && simulator.test(text))),
  )
  expect(
    found.map(({ path }) => path),
    'In these files, import defineApp, ActorSystem, the test kits and the simulator from test/kits/, which adds the newest defaults; see test/README.md',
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
