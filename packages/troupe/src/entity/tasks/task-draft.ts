import { checkNames } from '@troupe/actor/spi'
import type { TaskOptions } from '../../api/entity.ts'
import { TroupeError } from '../../errors.ts'
import { isTag, type StoredEntity } from '../stored-entity.ts'
import { reminderId, REMINDERS_MAX } from '../../record/work/reminders.ts'
import type { StoredTask } from '../../record/work/stored-task.ts'

/** The tasks that one transaction starts and cancels. */
export class TaskDraft {
  readonly changes: Map<string, Map<string, StoredTask | undefined>> = new Map()
  readonly #entity: StoredEntity

  constructor(entity: StoredEntity) {
    this.#entity = entity
  }

  get hasChanges(): boolean {
    return [...this.changes.values()].some(({ size }) => size > 0)
  }

  get hasStarts(): boolean {
    return [...this.changes.values()].some((runs) => [...runs.values()].some(Boolean))
  }

  /** The tasks whose runs have to be read before `check`, if there are any. */
  get unread(): readonly string[] | undefined {
    const lanes = this.#entity.tasks?.lanes
    const unread = [...this.changes].filter(([name, runs]) => lanes?.get(name)?.runs.mustRead(runs))
    return unread.length > 0 ? unread.map(([name]) => name) : undefined
  }

  /** Returns the error if the transaction has exceeded the limit. */
  start(name: string, options: TaskOptions, trace: StoredTask['trace']): Error | undefined {
    const key = this.#keyOf(name, options)
    const at = this.#entity.now()
    const callId = this.#entity.owner.environment.system.platform.random.id()
    const runs = this.#runsOf(name)
    runs.set(reminderId({ name, key }), { name, key, callId, at, dueAt: at, trace })
    // Cancelled runs are among them. `check` is exact.
    return runs.size > 2 * TASKS_MAX ? this.#tooMany(name) : undefined
  }

  cancel(name: string, options: TaskOptions): void {
    const id = reminderId({ name, key: this.#keyOf(name, options) })
    if (this.#entity.tasks?.lanes.get(name)?.runs.mayHave(id)) this.#runsOf(name).set(id, undefined)
    else this.changes.get(name)?.delete(id)
  }

  /** Throws if the changes would exceed the limit. `clears`: the stored runs are removed first. */
  check(clears: boolean): void {
    for (const [name, changes] of this.changes) {
      const runs = clears ? undefined : this.#entity.tasks?.lanes.get(name)?.runs
      if (runs?.isRead === false) continue
      let count = runs?.count ?? 0
      for (const [id, task] of changes)
        count += Number(task !== undefined) - Number(runs?.mayHave(id) === true)
      if (count > TASKS_MAX) throw this.#tooMany(name)
    }
  }

  #runsOf(name: string): Map<string, StoredTask | undefined> {
    let runs = this.changes.get(name)
    if (runs === undefined) this.changes.set(name, (runs = new Map()))
    return runs
  }

  #keyOf(name: string, options: TaskOptions): string {
    this.#entity.owner.definition.task(name)
    if (typeof options !== 'object' || options === null)
      throw new TroupeError('INVALID_SETTING', `the options of task ${name} must be { key }`)
    checkNames(options, { key: true }, TroupeError)
    const { key = '' } = options
    if (isTag(key)) return key
    const message = `the key of task ${name} must be a string of up to 200 characters without control characters`
    throw new TroupeError('INVALID_SETTING', message)
  }

  #tooMany(name: string): Error {
    const message = `${this.#entity.storeId} would have more than ${TASKS_MAX} runs of task ${name}; spread them over more entities`
    return new TroupeError('VALUE_TOO_LARGE', message)
  }
}

/** `Reminders.mustRead` applies the same limit. */
const TASKS_MAX = REMINDERS_MAX
