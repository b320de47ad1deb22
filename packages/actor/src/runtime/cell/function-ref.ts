import type { ActorRef, AskOptions } from '../../refs/actor-ref.ts'
import type { ActorCell } from './actor-cell.ts'
import { RuntimeEntry } from '../../refs/runtime-entry.ts'
import { type InternalRef, type LocalRef, SystemMessage } from '../../refs/internal-ref.ts'
import { PromiseRef } from '../ask/promise-ref.ts'
import { TempRef } from '../../refs/temp-ref.ts'

/** The ref of a message adapter. Its messages are converted and handled in the owning actor's turn. */
export class FunctionRef extends TempRef implements LocalRef {
  readonly #owner: ActorCell
  readonly #name: string
  readonly #adapt: (value: unknown) => unknown
  #watchers: Map<unknown, InternalRef> | undefined
  #isPublished = false

  constructor(owner: ActorCell, name: string, adapt: (value: unknown) => unknown) {
    super()
    this.#owner = owner
    this.#name = name
    this.#adapt = adapt
    owner.dispatcher.tap?.tracer?.onRefCreated(this)
  }

  get system(): ActorCell['system'] {
    return this.#owner.system
  }

  get restartCount(): number {
    return this.#owner.restartCount
  }

  get siblingAdapters(): Iterable<InternalRef> {
    return this.#owner.extras?.adapters ?? []
  }

  tell(message: unknown): void {
    const { tap } = this.#owner.dispatcher
    const checked =
      tap === null || this.isTerminated ? message : tap.applyMessageCheck(this, message)
    if (checked !== undefined || message === undefined) this.tellUnchecked(checked)
  }

  tellUnchecked(message: unknown): void {
    const owner = this.#owner
    if (owner.isTerminated) owner.system.deadLetters.drop(message, this, 'ActorStopped')
    else if (owner.dispatcher.tap?.tracer?.intercept(this, message) !== true) {
      const carried = owner.dispatcher.tap?.contextForAdapter(this, message)
      owner.enqueueRuntimeEntry(new RuntimeEntry('Adapted', this.#adapt, message, carried))
    }
  }

  tellSystem(message: SystemMessage): void {
    const watcher = message.ref
    if (watcher === undefined) return
    if (message.type === 'Unwatch') {
      this.#watchers?.delete(watcher.identity)
      if (!this.#isPublished && this.#watchers?.size === 0)
        this.#owner.extras?.adapters?.delete(this)
    } else if (message.type === 'Watch') {
      if (this.isTerminated) watcher.tellSystem(new SystemMessage('DeathNotice', this))
      else {
        ;(this.#watchers ??= new Map()).set(watcher.identity, watcher)
        this.#registerWithOwner()
      }
    }
  }

  /** Registers a watched or published adapter for cleanup when its owner stops. Other adapters need none. */
  #registerWithOwner(): void {
    ;(this.#owner.ensureExtras().adapters ??= new Set()).add(this)
  }

  /** Unpublishes the adapter and notifies its watchers, after the owner has stopped. */
  terminate(): void {
    if (this.#isPublished) this.#owner.system.publishedRefs.delete(this.#tempName)
    for (const watcher of this.#watchers?.values() ?? []) {
      watcher.tellSystem(new SystemMessage('DeathNotice', this))
    }
    this.#watchers = undefined
  }

  publish(): void {
    if (this.#isPublished || this.isTerminated) return
    this.#isPublished = true
    this.#registerWithOwner()
    this.#owner.system.publishedRefs.add(this.#tempName, this)
  }

  get isPublished(): boolean {
    return this.#isPublished
  }

  get #tempName(): string {
    return `a${this.#owner.uid}${this.#name}`
  }

  get path(): string {
    return `/temp/${this.#tempName}`
  }

  get isTerminated(): boolean {
    return this.#owner.isTerminated
  }

  ask<Reply>(create: (replyTo: ActorRef<Reply>) => unknown, options: AskOptions): Promise<Reply> {
    return PromiseRef.ask(this.#owner.system, this, create, options)
  }
}
