/**
 * Every execution of a transaction in `app-data.ts`, and which of them were applied.
 *
 * An execution writes its number into the entity, as the *head*. The next one finds it there and becomes its child.
 * So a head, wherever it is seen, names the exact contents that must go with it. Executions that were rolled back,
 * lost in a crash or fenced form dead branches, and may have seen anything. One that is applied must not have.
 */
import assert from 'node:assert/strict'
import { type Contents, emptyContents } from './app-data-model.ts'

export interface Execution {
  readonly id: number
  readonly box: string
  /** Undefined if it found the entity absent. */
  readonly parent: Execution | undefined
  /** Names the call, or the commit of a task, which is applied at most once. */
  readonly cause: string
  /** Final once it has returned. */
  contents: Contents
  /** `Removed`: it has deleted the entity and left no head. */
  outcome: 'Running' | 'Threw' | 'Read' | 'Changed' | 'Removed'
  /** Why it must be neither applied nor reported to its caller. */
  readonly faults: string[]
  /** Counted if it is applied or reported. */
  readonly situations: string[]
}

/** What the store held for one entity after a write. Undefined if the entity was absent. */
export type Version = Execution | undefined

export class History {
  /** How often each situation of interest was reached, over all seeds. */
  readonly #reached: Record<string, number>
  readonly #executions: Execution[] = []
  readonly #applied = new Set<Execution>()
  readonly #appliedChild = new Map<Execution, Execution>()
  readonly #causes = new Map<string, Execution>()
  readonly #versions = new Map<string, Version[]>()
  /** Entities that an operator has asked to purge. They lose their contents and receipts at some later time. */
  readonly purged = new Set<string>()

  constructor(reached: Record<string, number>) {
    this.#reached = reached
  }

  count(situation: string): void {
    this.#reached[situation] = (this.#reached[situation] ?? 0) + 1
  }

  /** Undefined for head 0. */
  at(head: number): Version {
    return this.#executions[head - 1]
  }

  begin(box: string, head: number, cause: string): Execution {
    const [id, parent] = [this.#executions.length + 1, this.at(head)]
    const execution: Execution = {
      id,
      box,
      parent,
      cause,
      contents: parent?.contents ?? emptyContents(`${id}`),
      outcome: 'Running',
      faults: parent && parent.box !== box ? [`it found the head of box ${parent.box}`] : [],
      situations:
        parent && !this.#applied.has(parent) ? ['ran on changes that were not durable'] : [],
    }
    this.#executions.push(execution)
    return execution
  }

  isApplied(execution: Execution): boolean {
    return this.#applied.has(execution)
  }

  /** Whether another execution has taken its place after its parent. */
  isReplaced(execution: Execution): boolean {
    return (this.#appliedChild.get(execution.parent!) ?? execution) !== execution
  }

  appliedFor(cause: string): Execution | undefined {
    return this.#causes.get(cause)
  }

  /** Oldest first. The last is what the store holds now. */
  versionsOf(box: string): Version[] {
    if (!this.#versions.has(box)) this.#versions.set(box, [undefined])
    return this.#versions.get(box)!
  }

  /** The store holds this head after a write. */
  stored(box: string, head: number): void {
    const versions = this.versionsOf(box)
    const [before, now] = [versions.at(-1), this.at(head)]
    if (now === before) return
    if (now !== undefined)
      assert.ok(!this.#applied.has(now), `box ${box} went back to ${describe(now)}`)
    if (before !== undefined && !descends(now, before)) {
      const isDeleted = this.#isRemovedAfter(before)
      assert.ok(isDeleted || this.purged.has(box), `the store lost ${describe(before)}`)
      this.count(isDeleted ? 'deleted' : 'purged')
    }
    if (now !== undefined && !descends(now, before)) {
      assert.ok(!this.#applied.has(rootOf(now)), `${describe(now)} revived a deleted box`)
      if (versions.length > 1) this.count('recreated')
    }
    this.#apply(now)
    versions.push(now)
  }

  /** A caller has the result or the error of this execution. */
  reported(execution: Execution): void {
    const { outcome, box } = execution
    const hasChanged = outcome === 'Changed' || outcome === 'Removed'
    if (!hasChanged) this.#accept(execution)
    const seen = hasChanged ? execution : execution.parent
    if (seen === undefined || this.#applied.has(seen)) return
    // What shares its write with a deletion never shows in the store.
    const current = this.versionsOf(box).at(-1)
    const isGone = this.#isRemovedAfter(seen) && (!current || rootOf(current) !== rootOf(seen))
    assert.ok(isGone, `${describe(execution)} was reported, but is not durable`)
    this.#apply(seen)
  }

  #isRemovedAfter(execution: Execution): boolean {
    return this.#executions.some((each) => each.outcome === 'Removed' && descends(each, execution))
  }

  #apply(execution: Version): void {
    if (execution === undefined || this.#applied.has(execution)) return
    const { parent, cause, outcome, box } = execution
    this.#apply(parent)
    const name = describe(execution)
    assert.ok(outcome === 'Changed' || outcome === 'Removed', `${name} was applied (${outcome})`)
    assert.ok(!this.#causes.has(cause) || this.purged.has(box), `${name} was applied twice`)
    assert.ok(!parent || !this.#appliedChild.has(parent), `${name} overwrote another change`)
    this.#accept(execution)
    this.#applied.add(execution)
    this.#causes.set(cause, execution)
    if (parent !== undefined) this.#appliedChild.set(parent, execution)
  }

  #accept(execution: Execution): void {
    const [fault] = execution.faults
    assert.ok(fault === undefined, `${describe(execution)} took effect, but ${fault}`)
    for (const situation of execution.situations.splice(0)) this.count(situation)
  }
}

export function describe({ cause, box, id }: Execution): string {
  return `${cause} of box ${box} (execution ${id})`
}

/** Whether `ancestor` is `execution`, or precedes it. */
function descends(execution: Version, ancestor: Version): boolean {
  for (let each = execution; each !== undefined; each = each.parent)
    if (each === ancestor) return true
  return false
}

function rootOf(execution: Execution): Execution {
  return execution.parent === undefined ? execution : rootOf(execution.parent)
}
