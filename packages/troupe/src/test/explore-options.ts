import { inspect } from 'node:util'
import type { MessageFilter, SentMessage } from '@troupe/testkit/cluster'
import { TroupeError } from '../errors.ts'
import { printable } from '../terminal.ts'
import type { TestAppOptions } from './types.ts'

/** A fault that `exploreApp` injects into one message. */
export type ExploredFault =
  | 'lose'
  | 'delay'
  | 'crash'
  | 'duplicate'
  | 'overtake'
  | 'lag'
  | 'lag-one'
  | 'early-crash'
  | 'late-crash'

/** Options of `exploreApp`. */
export interface ExploreOptions<Deps = unknown> extends Omit<
  TestAppOptions<Deps>,
  'real' | 'store'
> {
  /**
   * The faults to try. `'all'` is every fault but `duplicate`, and also spreads the entity types over different nodes.
   * Default `['lose', 'delay', 'crash']`.
   */
  readonly faults?: 'all' | readonly ExploredFault[]
  /**
   * Selects the messages that get faults. Accepts the same filters as `intercept`. By default, `crash` applies to every
   * message that an actor receives. `lose`, `delay`, `duplicate` and `overtake` apply only to messages between actors
   * that could cross the network. A predicate can check `isDefault` to narrow that selection.
   */
  readonly messages?:
    | MessageFilter
    // oxlint-disable-next-line typescript/no-explicit-any -- a test reads the fields of a message without naming its type
    | ((sent: SentMessage<any> & { readonly isDefault: boolean }) => boolean)
  /** How long `delay` and `lag` last, and the maximum duration of `overtake` and `lag-one`. Default 15,000 ms. */
  readonly delayMs?: number
  /** Repeats only the run with this id, such as `lose-3`, which a failure prints. */
  readonly only?: string | undefined
  /**
   * The maximum number of runs, excluding the fault-free run and random runs. `exploreApp` rejects if trying each
   * single fault needs more runs. Default 500.
   */
  readonly runsMax?: number
  /** With 2, a seeded sample of fault pairs is also tried, up to `runsMax` runs in all. Default 1. */
  readonly depth?: 1 | 2
  /**
   * The number of extra runs that delay random messages and `deps` promises by up to 50 ms. Each run has its own seed,
   * and does not count toward `runsMax`. Default 0.
   */
  readonly randomRuns?: number
  /**
   * Whether random runs also delay query builders and calls between dependencies. Meant for an in-process database.
   * Statements inside a transaction are not delayed. Default false.
   */
  readonly deepDeps?: boolean
  /**
   * Whether random runs also delay socket requests by up to 50 ms. This covers an imported database client and
   * statements inside transactions. Default: true.
   *
   * With false, a delay that blocks a database ends after a second, and later runs do not delay that call, although
   * replays do. Delayed messages can then still block.
   */
  readonly delaySockets?: boolean
}

export function checkedFaults(options: ExploreOptions): readonly ExploredFault[] {
  const {
    faults = ['lose', 'delay', 'crash'],
    depth = 1,
    only = '',
    runsMax = 500,
    delayMs = 1,
    randomRuns = 0,
    deepDeps = false,
  } = options
  const isList =
    Array.isArray(faults) &&
    (faults.length > 0 || randomRuns > 0) &&
    faults.every((each) => FAULTS.includes(each))
  if (faults !== 'all' && !isList)
    throw invalid(
      `faults must be 'all' or a list of ${FAULTS.join(', ')}; got ${JSON.stringify(faults)}`,
    )
  for (const [name, value] of Object.entries({ runsMax, delayMs }))
    if (typeof value !== 'number' || !(value >= 1) || (name === 'delayMs' && value === Infinity))
      throw invalid(`${name} must be a number of at least 1, got ${value}`)
  if (!Number.isSafeInteger(randomRuns) || randomRuns < 0)
    throw invalid(`randomRuns must be a whole number from 0, got ${inspect(randomRuns)}`)
  if (typeof deepDeps !== 'boolean')
    throw invalid(`deepDeps must be true or false, got ${inspect(deepDeps)}`)
  if (deepDeps && options.randomRuns === undefined && !only)
    throw invalid('deepDeps applies only to random runs; add randomRuns: 100')
  if (depth !== 1 && depth !== 2)
    throw invalid(`depth must be 1 or 2, got ${JSON.stringify(depth)}`)
  if (typeof (only ?? '') !== 'string')
    throw invalid(`only must be the id of a run, such as 'lose-3'; got ${JSON.stringify(only)}`)
  return FAULTS.filter((fault) =>
    faults === 'all' ? fault !== 'duplicate' : faults.includes(fault),
  )
}

export function invalid(message: string): TroupeError {
  return new TroupeError('INVALID_SETTING', `exploreApp: ${printable(message)}`)
}

/** All faults, in the order tried for one message. */
const FAULTS: readonly ExploredFault[] = [
  'overtake',
  'lag',
  'lag-one',
  'lose',
  'delay',
  'duplicate',
  'crash',
  'early-crash',
  'late-crash',
]
