import { delayShutdown } from '../../api/coordinated-shutdown.ts'
import { ActorError } from '../../base/errors.ts'
import { timerTask } from '../../platform/platform.ts'
import { SystemMessage } from '../../refs/internal-ref.ts'
import type { ActorCell } from './actor-cell.ts'
import type { Kind, ResourceKind } from '../../api/behavior-kind.ts'
import type { Layer } from './cell-extras.ts'

/**
 * One resource of `Behaviors.withResource`. It is in the cell's `wrappers` exactly while a stop or restart must wait
 * for it. A restart closes it only if the deciding supervisor is earlier in that list.
 */
export class ResourceLayer {
  readonly type = 'Resource'
  readonly #cell: ActorCell
  readonly #behavior: ResourceKind
  readonly #timeoutMs: number
  #state: 'Opening' | 'Open' | 'Closing' | 'Ended' = 'Opening'
  #resource: unknown
  /** Releases the system shutdown that waits for this resource. Set by `close`. */
  #unblockShutdown: (() => void) | undefined

  constructor(cell: ActorCell, kind: ResourceKind) {
    this.#cell = cell
    this.#behavior = kind
    this.#timeoutMs = cell.extras?.handlerTimeoutMs ?? cell.system.settings.handlerTimeoutMs
  }

  /**
   * Opens the resource, and then resumes the cell with the behavior or the failure. `suspensionId` identifies the
   * suspension.
   */
  open(suspensionId: number): void {
    const cell = this.#cell
    const opened = (value: unknown): void => {
      const isLate = this.#state === 'Ended'
      this.#state = 'Open'
      this.#resource = value
      if (isLate) this.#addToCell()
      if (isLate || this.#unblockShutdown !== undefined) return this.close()
      const next: Kind = { tag: 'setup', factory: () => this.#behavior.factory(value, cell) }
      cell.tellSystem(new SystemMessage('Settled', undefined, next, suspensionId))
    }
    this.#addToCell()
    this.#runWithTimeout('open', this.#behavior.open, opened, (error) => {
      cell.tellSystem(new SystemMessage('SettledWithError', undefined, error, suspensionId))
      this.#removeFromCell()
    })
  }

  /** Closes the resource, now or when it has opened. Idempotent. */
  close(): void {
    const { system, path } = this.#cell
    this.#unblockShutdown ??= delayShutdown(system.coordinatedShutdown)
    if (this.#state !== 'Open') return
    this.#state = 'Closing'
    const close = (): unknown => this.#behavior.close(this.#resource)
    const end = (): void => this.#removeFromCell()
    this.#runWithTimeout('close', close, end, (err) => {
      system.log.error({ actor: path, err }, 'resource failed to close, and may still be open')
      system.tap?.tracer?.onActorFailed(this.#cell, err)
      end()
    })
  }

  /** Runs `work`, and calls `failed` if it times out. A later outcome is still reported. */
  #runWithTimeout(name: string, work: () => unknown, succeeded: Callback, failed: Callback): void {
    const { system, path } = this.#cell
    const timer = timerTask(() => {
      const text = `the resource of ${path} did not ${name} within ${this.#timeoutMs} ms; check what it waits for, or raise handlerTimeoutMs`
      failed(new ActorError('HANDLER_TIMED_OUT', text))
    }, 'Forbid')
    let result: unknown
    try {
      result = work()
    } catch (error) {
      return failed(error)
    }
    if (typeof (result as PromiseLike<unknown> | null)?.then !== 'function')
      return succeeded(result)
    system.platform.timers.start(timer, this.#timeoutMs)
    Promise.resolve(result)
      .finally(() => system.platform.timers.cancel(timer))
      .then(succeeded, failed)
  }

  #addToCell(): void {
    const { extras } = this.#cell
    if (extras !== null) extras.wrappers = [...(extras.wrappers ?? []), this]
  }

  #removeFromCell(): void {
    const { extras } = this.#cell
    if (extras !== null) extras.wrappers = extras.wrappers?.filter((layer) => layer !== this)
    this.#state = 'Ended'
    this.#cell.tellSystem(new SystemMessage('ResourceEnded'))
    this.#unblockShutdown?.()
    this.#unblockShutdown = undefined
  }
}

type Callback = (outcome: unknown) => void

/** Returns the cell's innermost resource, considering only those inside `supervisor` if given. */
export function innermostResource(
  { extras }: ActorCell,
  supervisor?: Layer,
): ResourceLayer | undefined {
  const last = extras?.wrappers?.findLast((each) => each.type === 'Resource' || each === supervisor)
  return last?.type === 'Resource' ? last : undefined
}

/** Whether a stop of the cell has to wait for a resource, its own or a descendant's. */
export function holdsResource(cell: ActorCell): boolean {
  if (innermostResource(cell) !== undefined) return true
  for (const child of cell.extras?.children?.values() ?? [])
    if (holdsResource(child as ActorCell)) return true
  return false
}
