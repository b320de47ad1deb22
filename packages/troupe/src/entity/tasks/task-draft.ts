import { checkKnownOptions } from '@troupe/actor/spi'
import type { TaskOptions } from '../../api/entity.ts'
import { TroupeError } from '../../errors.ts'
import type { StoredEntity } from '../stored-entity.ts'
import { reminderId } from '../../record/work/reminders.ts'
import type { StoredTask } from '../../record/work/stored-task.ts'
import { isTag } from '../../record/tags.ts'
import { TASKS_MAX, tooManyRuns } from '../../record/work/tasks.ts'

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

  get unread(): readonly string[] | undefined {
    const lanes = this.#entity.record.tasks?.lanes
    const unread = [...this.changes].filter(([name, runs]) => lanes?.get(name)?.runs.mustRead(runs))
    return unread.length > 0 ? unread.map(([name]) => name) : undefined
  }

  start(name: string, options: TaskOptions, trace: StoredTask['trace']): Error | undefined {
    const key = this.#keyOf(name, options)
    const at = this.#entity.now()
    const callId = this.#entity.owner.environment.system.platform.random.id()
    const runs = this.#runsOf(name)
    runs.set(reminderId({ name, key }), { name, key, callId, at, dueAt: at, trace })
    // `runs` also counts cancellations, so allow twice the limit. `checkRunCounts` enforces the exact limit.
    return runs.size > 2 * TASKS_MAX ? tooManyRuns(name, this.#entity.storeId) : undefined
  }

  cancel(name: string, options: TaskOptions): void {
    const id = reminderId({ name, key: this.#keyOf(name, options) })
    if (this.#entity.record.tasks?.lanes.get(name)?.runs.mayHave(id))
      this.#runsOf(name).set(id, undefined)
    else this.changes.get(name)?.delete(id)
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
    checkKnownOptions(options, { key: true }, TroupeError)
    const { key = '' } = options
    if (isTag(key)) return key
    const message = `the key of task ${name} must be a string of up to 200 characters without control characters`
    throw new TroupeError('INVALID_SETTING', message)
  }
}
