import { reasonOf } from '@troupe/actor/spi'
import { TestKitError } from '@troupe/testkit'
import { printable } from '../terminal.ts'
import { qualified } from '../record/record.ts'
import type { WorkItem } from '../client/repair-reports.ts'
import { type StoredWork, storedWork, whyNotLoaded } from '../node/work-reader.ts'
import type { Backend } from './backend.ts'
import { areMirrorsCurrent, mirrorsBehind } from './mirrors-behind.ts'

/**
 * Waits until the entities' stored tasks, sends and reminders are done, and the mirrors show their states. Reads the
 * store directly, so it starts no entity.
 */
export class Settler {
  readonly #backend: Backend
  readonly #work = new Map<string, StoredWork>()
  #storeError: string | undefined
  #reading: Promise<void> = Promise.resolve()

  constructor(backend: Backend) {
    this.#backend = backend
  }

  async settled(): Promise<void> {
    const stuck = await this.#backend.run(Promise.resolve().then(() => this.#wait()))
    if (stuck !== undefined) throw new TestKitError('EXPECTATION_FAILED', stuck)
  }

  async #wait(): Promise<string | undefined> {
    const backend = this.#backend
    const { store } = backend
    const startedAt = backend.now()
    let changedAt = startedAt
    for (;;) {
      const { writes } = store
      await (this.#reading = this.#reading.then(() => this.#readChanges()))
      const left = this.#left(startedAt)
      if (left.length === 0 && this.#storeError === undefined && areMirrorsCurrent(backend)) {
        // The last write is stored, but its confirmation may still be traveling to the entity.
        await backend.sleep(1)
        if (store.changed.size > 0)
          await (this.#reading = this.#reading.then(() => this.#readChanges()))
        else if (areMirrorsCurrent(backend)) return undefined
        if (this.#left(startedAt).length === 0 && areMirrorsCurrent(backend)) return undefined
        continue
      }
      const now = backend.now()
      const waitedMs = now - startedAt
      const active = left.filter(({ status }) => status !== 'failed')
      if (active.length === 0 && left.length > 0)
        return await this.#report('a task has no attempts left', left)
      if (waitedMs >= LIMIT_MS) return await this.#report('work is left after an hour', left)
      const nextAt = active.reduce((earliest, { dueAt }) => Math.min(earliest, dueAt), Infinity)
      const idleMs = active.length === 0 ? 0 : Math.max(nextAt - now, 0)
      if (idleMs > 0) changedAt = nextAt
      if (now - changedAt > backend.stallMsMax)
        return await this.#report(`no progress for ${backend.stallMsMax / 1000} s`, left)
      const stepMs = Math.min(Math.max(waitedMs, idleMs, 5), LIMIT_MS - waitedMs)
      await backend.wait(stepMs, Math.min(idleMs, stepMs), () => store.writes !== writes)
      if (store.writes !== writes) changedAt = backend.now()
    }
  }

  /**
   * Reads the pending work of changed entities. Also reads entities that change meanwhile, since one entity can create
   * work for another.
   */
  async #readChanges(): Promise<void> {
    const { store } = this.#backend
    this.#storeError = undefined
    for (const id of store.changed) {
      store.changed.delete(id)
      try {
        const state = await store.stateOf(id)
        const work = state && (await storedWork(store, { id, dueAt: 0 }, state, 0))
        if (work !== undefined && work.items.length > 0) this.#work.set(id, work)
        else this.#work.delete(id)
      } catch (error) {
        this.#storeError = reasonOf(error)
        store.changed.add(id)
        return
      }
    }
  }

  /**
   * Returns the outstanding work. A reminder counts only if it is failing or due. A repeating reminder counts as due
   * only if it was already due when the wait began, at `startedAt`.
   */
  #left(startedAt: number): WorkItem[] {
    const now = this.#backend.now()
    return [...this.#work.values()].flatMap(({ items, repeating }) =>
      items.filter(
        ({ kind, attempts, dueAt, workId }) =>
          kind !== 'reminder' || attempts > 0 || dueAt <= (repeating.has(workId) ? startedAt : now),
      ),
    )
  }

  async #report(problem: string, left: readonly WorkItem[]): Promise<string> {
    const { store, machines } = this.#backend
    const node = machines.find((machine) => machine.node !== undefined)?.node
    const lines: string[] = []
    const shown = left.toSorted((a, b) => b.attempts - a.attempts).slice(0, SHOWN)
    for (const item of shown) {
      const id = qualified(item.type, item.id)
      const state = await store.stateOf(id).catch(() => undefined)
      lines.push(describe(item, node && state && (await whyNotLoaded(node, id, state))))
    }
    if (left.length > SHOWN) lines.push(`and ${left.length - SHOWN} more`)
    lines.push(...mirrorsBehind(this.#backend))
    if (node === undefined) lines.push('No node is running; call restart().')
    else if (machines.some((machine) => machine.node?.cluster.state.unreachable.length))
      lines.push('Some nodes are unreachable; restart them, or call network.heal().')
    const roleProblem = node?.missingRoles.problemOf()
    if (roleProblem !== undefined) lines.push(`Work may wait because ${roleProblem}.`)
    if (store.failingShare > 0) lines.push('The store is failing; call store.heal().')
    if (store.delayMs > 0) lines.push('The store is delayed; call store.heal().')
    const hint = this.#backend.timeoutHint()
    if (hint !== undefined) lines.push(hint)
    if (this.#storeError !== undefined) lines.push(`The store cannot be read: ${this.#storeError}`)
    return [`the app did not settle: ${problem}`, ...lines.map(printable)].join('\n  ')
  }
}

function describe(item: WorkItem, loadError: string | undefined): string {
  const { type, id, kind, name, key, attempts, lastError, status } = item
  const detail = kind === 'send' ? ` to ${key}` : key && ` (key ${key})`
  return [
    `${type}/${id}: ${kind} ${name}${detail}`,
    status === 'running' && 'still running',
    `${attempts} failed ${attempts === 1 ? 'attempt' : 'attempts'}`,
    loadError !== undefined && `the entity cannot be loaded: ${loadError}`,
    lastError !== null && `last error: ${lastError}`,
  ]
    .filter(Boolean)
    .join(', ')
}

const LIMIT_MS = 3_600_000
const SHOWN = 10
