import type { FaultPlan } from './fault-plan.ts'
import type { Story } from './story-book.ts'

/** The result of minimizing a failing scenario. */
export interface Shrunk {
  /** The remaining faults and operations. */
  readonly story: Story
  /** The number of reruns used. */
  readonly runs: number
  /** Whether no single fault or operation can be removed. False if the rerun limit came first. */
  readonly isMinimal: boolean
}

/**
 * Minimizes `story` by delta debugging (Zeller and Hildebrandt, 2002), calling `fails` at most `runsMax` times to check
 * that the same failure remains. It tries removing all faults and operations, then halves, quarters, and finally single
 * ones.
 *
 * This works because random streams are independent, so a removal changes no other random choice.
 */
export async function shrink(
  story: Story,
  fails: (smaller: Story) => Promise<boolean>,
  runsMax: number,
): Promise<Shrunk> {
  let pieces = piecesOf(story)
  let runs = 0
  const stillFails = (left: readonly Piece[]): Promise<boolean> => {
    runs++
    return fails(storyOf(story, left))
  }
  const result = (isMinimal: boolean): Shrunk => ({
    story: storyOf(story, pieces),
    runs,
    isMinimal,
  })
  if (pieces.length === 0) return result(true)
  if (runsMax < 1) return result(false)
  if (await stillFails([])) {
    pieces = []
    return result(true)
  }
  for (let parts = Math.min(2, pieces.length); ;) {
    const size = Math.ceil(pieces.length / parts)
    let isSmaller = false
    for (let from = 0; from < pieces.length && pieces.length > 1;) {
      if (runs >= runsMax) return result(false)
      const left = [...pieces.slice(0, from), ...pieces.slice(from + size)]
      if (left.length > 0 && (await stillFails(left))) {
        pieces = left
        isSmaller = true
      } else from += size
    }
    if (size === 1 && !isSmaller) return result(true)
    parts = isSmaller && size === 1 ? pieces.length : Math.min(parts * 2, pieces.length)
  }
}

/** A removable fault or operation. */
type Piece =
  | { readonly plan: number; readonly fault: number }
  | { readonly workload: string; readonly operation: number }

function piecesOf({ plans, workloads }: Story): readonly Piece[] {
  return [
    ...plans.flatMap(({ faults }, plan) => faults.map((_, fault) => ({ plan, fault }))),
    ...Object.entries(workloads).flatMap(([workload, operations]) =>
      operations.map((operation) => ({ workload, operation })),
    ),
  ]
}

function storyOf(story: Story, pieces: readonly Piece[]): Story {
  const faultsOf = (plan: number): ReadonlySet<number> =>
    new Set(pieces.flatMap((each) => ('plan' in each && each.plan === plan ? [each.fault] : [])))
  const plans = story.plans.map((plan, i): FaultPlan => {
    const kept = faultsOf(i)
    return { ...plan, faults: plan.faults.filter((_, fault) => kept.has(fault)) }
  })
  const workloads = Object.keys(story.workloads).map((name) => {
    const operations = pieces.flatMap((each) =>
      'workload' in each && each.workload === name ? [each.operation] : [],
    )
    return [name, operations] as const
  })
  return { plans, workloads: Object.fromEntries(workloads) }
}

/** Returns a failure's fingerprint: its name, code and first line, without numbers or parenthesized text. */
export function kindOfFailure(error: unknown): string {
  if (!(error instanceof Error)) return String(error)
  const code = 'code' in error ? String(error.code) : ''
  const [first = ''] = error.message.split('\n')
  return [error.name, code, first.replaceAll(/\(.*\)/g, '').replaceAll(/\d+/g, '#')].join(' ')
}
