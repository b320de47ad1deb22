// Global set-up of the test suites, and of the tests that run the command as users get it.
import { build } from './build.mjs'

export async function setup() {
  // A mutant has to be found by a test, not by the compiler.
  if (process.env.TROUPE_MUTANTS === undefined) await build()
}
