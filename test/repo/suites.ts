/**
 * `npm test` runs `quick`. `compat`, `system` and `tools` have a script each, such as `npm run test:compat`.
 * `npm run test:long` runs `long`, and `tagged`: the tests with the tag `long` in the files of the quick suite.
 * It also runs `background`: simulations, which never wait for real time, so CI runs them beside its other steps.
 */
export type Suite = 'quick' | 'long' | 'tagged' | 'background' | 'compat' | 'system' | 'tools'

/** The suites that run the test file with this path and text. */
export function suitesOf(file: string, text: string): readonly Suite[] {
  if (file.startsWith('test/compat/releases/')) return ['compat']
  if (/^test\/(processes\/tools|acceptance)\/.*\.long\.test\.ts$/.test(file)) return ['tools']
  if (file.startsWith('test/processes/system/')) return ['system']
  // A whole day of the ad server takes minutes of CPU.
  if (file === 'test/simulation/ad-day.long.test.ts') return ['system']
  if (file.startsWith('examples/auction/')) return ['quick']
  if (file.endsWith('.long.test.ts') || file.startsWith('examples/')) return ['long']
  if (file.startsWith('test/simulation/')) return ['background']
  if (SIZED.test(text)) return ['quick', 'long']
  return TAGGED.test(text) ? ['quick', 'tagged'] : ['quick']
}

/** Files of the long suite that CI runs only for a release. Each takes about a minute or more. */
export const FOR_RELEASES: readonly string[] = [
  'test/processes/apps/start-page.long.test.ts',
  'test/processes/apps/start-real.long.test.ts',
  'test/processes/install/packed-packages.long.test.ts',
  'test/processes/install/runtime-install.long.test.ts',
  'test/processes/server/memory.long.test.ts',
  'test/troupe/explore/twenty-twins.long.test.ts',
  'test/troupe/explore/twins.long.test.ts',
]

/** Simulations that have only mutants. */
export const ONLY_MUTANTS: readonly string[] = ['test/simulation/membership-mutants.test.ts']

export const SIZED = /\/sized\.ts'|\bmatchesTags\(/
export const TAGGED = /\btags:\s*\[?\s*'long'|@module-tag\b/
