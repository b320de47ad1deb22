import type { AcceptanceTest } from './acceptance-test.ts'
import { appTests } from './app-tests.ts'
import { arbiterAtScale } from './arbiter-at-scale.ts'
import { clusterSize } from './cluster-size.ts'
import { linkTests } from './links.ts'
import { memoryTests } from './memory.ts'
import { overloadTests } from './overload.ts'
import { replicatedTests } from './replicated.ts'
import { processTests } from './processes.ts'
import { linearizable } from './production.ts'
import { simulatedTests } from './simulated.ts'
import { suites } from './suites.ts'

/** All of them, in the order in which `npm run acceptance` lists them. */
export const acceptanceTests: readonly AcceptanceTest[] = [
  ...simulatedTests,
  ...arbiterAtScale,
  clusterSize,
  ...linkTests,
  ...memoryTests,
  ...replicatedTests,
  ...processTests,
  ...appTests,
  ...overloadTests,
  linearizable,
  ...suites,
]
