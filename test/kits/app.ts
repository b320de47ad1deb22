import * as troupe from 'troupe'
import { withNewest } from './defaults.ts'

/** Defines an app with the newest `defaults`. Its tests are therefore strict, and run on the arbiter. */
export const defineApp = ((app: never) =>
  troupe.defineApp(withNewest(app))) as typeof troupe.defineApp
