/** Turns the option `defaults` into named switches. No other code compares releases. */
import { ActorError } from './errors.ts'

/** Behaviors that would break a program of an earlier release. Each is local to one node. */
export interface Switches {
  /** The reply of `context.ask`, and a message to a singleton's ref, are passed on in their sender's turn. */
  readonly ordersReplies: boolean
  /** A timer whose first delay is negative fires at once. */
  readonly firesOverdueTimers: boolean
  /** A stored actor awaits an async `onRecovered`. */
  readonly awaitsOnRecovered: boolean
  /** A test prints a handled `MessageAdaptionFailure` even without `strict: 'warnings'`. */
  readonly printsAdaptionFailures: boolean
  /** A throw in an unsupervised sharded actor's `onRecovered` refuses all waiting asks, not only the first. */
  readonly refusesAsksAfterOnRecovered: boolean
  /** A graceful stop waits for each child's handler, pipes and exchange with its parent. Each may be an endless poll. */
  readonly awaitsChildResults: boolean
  /** With `pipelining`, commands wait for each write that may release the stash, however long that stays filled. */
  readonly ordersLongStashes: boolean
  /** In tests, the options `arbiter`, `strict: 'warnings'`, `disposeDeps` and `delaySockets` are on by default. */
  readonly enablesTestOptions: boolean
  /** In a test app, virtual time passes while a real database waits for a lock. */
  readonly passesLocks: boolean
  /** Under `strict: 'warnings'`, a check or fault that has no effect fails its test. */
  readonly failsEmptyChecks: boolean
  /** A throw fails its ask with HANDLER_FAILED, and `troupe ask` prints the code of each failure unchanged. */
  readonly reportsThrows: boolean
  /** An `actor()` restarts at once after a bad message, and backs off if its supervisor or its pool gives up. */
  readonly revivesActors: boolean
  /** A full stash drops the message and fails its ask, instead of throwing. */
  readonly refusesStashOverflow: boolean
  /** A restart discards the queued terminations of children that have stopped already. */
  readonly forgetsStoppedChildren: boolean
  /** A test fails for an `entity()`'s handle in a local message, and for `undefined` sent to a mailbox. */
  readonly checksLocalMessages: boolean
  /** A test's probe receives `undefined`, which other actors drop. */
  readonly probesTakeUndefined: boolean
  /** A node disposes its dependencies one at a time, the last one first. */
  readonly disposesInReverse: boolean
  /** After a dependency's disposer has hung, later tests wait only briefly for it. */
  readonly skipsHungDisposers: boolean
  /** A reply that does not fit into a full link fails its ask at once. */
  readonly reportsDroppedReplies: boolean
  /** `data` is an enumerable field of a sharded actor's context. An older program may send a copy of that context. */
  readonly enumeratesData: boolean
  /** A test expects the errors that its faults cause in stored work and stored actors. `faults()` waits for open circuit breakers. */
  readonly expectsFaultErrors: boolean
  /** `troupe start` runs the `beforeExit` listeners of an app that leaves a handle open. One may set the exit code. */
  readonly runsExitListeners: boolean
  /** In a test, a mock server that a captured `fetch` calls has real timers. Only `'0.9'` has this. */
  readonly givesMocksRealTime: boolean
  /** An app's actors and `setup` wait for the join and the replicated data, and its disposers run before the leave. */
  readonly runsAppAsMember: boolean
}

const NONE: Switches = {
  ordersReplies: false,
  firesOverdueTimers: false,
  awaitsOnRecovered: false,
  printsAdaptionFailures: false,
  refusesAsksAfterOnRecovered: false,
  awaitsChildResults: false,
  ordersLongStashes: false,
  enablesTestOptions: false,
  passesLocks: false,
  failsEmptyChecks: false,
  reportsThrows: false,
  revivesActors: false,
  refusesStashOverflow: false,
  forgetsStoppedChildren: false,
  checksLocalMessages: false,
  probesTakeUndefined: false,
  disposesInReverse: false,
  skipsHungDisposers: false,
  reportsDroppedReplies: false,
  enumeratesData: false,
  expectsFaultErrors: false,
  runsExitListeners: false,
  givesMocksRealTime: false,
  runsAppAsMember: false,
}

const SINCE_0_9: Switches = {
  ...NONE,
  ordersReplies: true,
  firesOverdueTimers: true,
  awaitsOnRecovered: true,
  printsAdaptionFailures: true,
  refusesAsksAfterOnRecovered: true,
  awaitsChildResults: true,
  ordersLongStashes: true,
  enablesTestOptions: true,
  passesLocks: true,
  failsEmptyChecks: true,
  givesMocksRealTime: true,
}

const SINCE_0_10: Switches = {
  ...SINCE_0_9,
  reportsThrows: true,
  revivesActors: true,
  refusesStashOverflow: true,
  forgetsStoppedChildren: true,
  checksLocalMessages: true,
  probesTakeUndefined: true,
  disposesInReverse: true,
  skipsHungDisposers: true,
  reportsDroppedReplies: true,
  enumeratesData: true,
  expectsFaultErrors: true,
  runsExitListeners: true,
  givesMocksRealTime: false,
}

const SWITCHES = new Map<unknown, Switches>([
  [undefined, NONE],
  ['0.9', SINCE_0_9],
  ['0.10', SINCE_0_10],
  ['0.11', { ...SINCE_0_10, runsAppAsMember: true }],
])

/** The value of `defaults` that a new app sets. */
export const NEWEST_DEFAULTS: string = [...SWITCHES.keys()].at(-1) as string

/** Returns the switches of `defaults`, or refuses an unknown value with the error of the caller's package. */
export function featureFlagsOf(
  defaults: unknown,
  Refusal: new (code: 'INVALID_SETTING', text: string) => Error = ActorError,
): Switches {
  const switches = SWITCHES.get(defaults)
  if (switches !== undefined) return switches
  const known = [...SWITCHES.keys()].slice(1).map(describeValue).join(', ')
  throw new Refusal(
    'INVALID_SETTING',
    `defaults must be ${known} or omitted, got ${describeValue(defaults)}`,
  )
}

function describeValue(value: unknown): string {
  return typeof value === 'string' ? `'${value}'` : `the ${typeof value} ${String(value)}`
}
