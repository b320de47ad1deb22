import type { Self } from '../../api/entity.ts'
import type { Execution } from '../../crash-guard/guard.ts'
import { KEY_RETENTION_MS } from '../../record/protocol.ts'
import type { Reminder } from '../../record/record.ts'
import type { StoredEntity } from '../stored-entity.ts'
import type { Recording } from '../timeline/recorder.ts'
import type { Cause } from './cause.ts'

export class ReminderCause implements Cause {
  readonly isStoredWork = true
  readonly name: string
  readonly callId: string
  readonly attemptId: string
  readonly holder: Cause['holder']
  readonly reminder: Reminder
  readonly message: Reminder
  readonly #entity: StoredEntity

  constructor(entity: StoredEntity, reminder: Reminder) {
    this.#entity = entity
    this.reminder = this.message = reminder
    this.name = reminder.name
    this.callId = reminder.callId
    // A reminder can schedule a callback that crashes the process after the reminder has finished. All occurrences
    // share this id, so that the crash guard blames the next occurrence.
    this.attemptId = `reminder/${reminder.key}`
    this.holder = { holder: entity.storeId, work: reminder.callId }
  }

  get retriedUntil(): number {
    return this.#entity.now() + KEY_RETENTION_MS
  }

  /** Whether the app's `setup` is running. If so, `setup` may be waiting for this reminder. */
  get isSetup(): boolean {
    return this.#entity.owner.environment.isInSetup
  }

  record(): Recording | undefined {
    const { owner } = this.#entity
    return owner.environment.recorder?.work(owner, 'reminder', this.reminder)
  }

  invoke(self: Self<unknown>, execution: Execution): unknown {
    const { definition, environment } = this.#entity.owner
    const { name, key } = this.reminder
    return environment.guard.run(execution, () => definition.reminder(name)(self, key))
  }
}
