import { TroupeError } from '../errors.ts'
import { postpone, qualified, type Send } from './record.ts'

/** The sends of one entity that are not confirmed yet: a queue for each target, one send in flight in each. Pure. */
export class Outbox {
  readonly #queues = new Map<string, Send[]>()
  readonly #uncommitted = new Set<Send>()
  readonly #inFlight = new Set<Send>()
  /** Confirmed by their targets, and still in the stored outbox. */
  #delivered: Send[] = []
  #size = 0
  #characters = 0

  constructor(stored: readonly Send[]) {
    for (const send of stored) this.#enqueue(send)
  }

  get sends(): Send[] {
    return [...this.#queues.values()].flat()
  }

  /** A write stores the whole outbox, so a long one is written only after a fifth of it was delivered. */
  get needsWrite(): boolean {
    const { length } = this.#delivered
    return length > 0 && (this.#inFlight.size === 0 || length * 4 >= this.#size)
  }

  /** Adds all of them, or throws OUTBOX_FULL. They wait for `committed`. */
  add(sends: readonly Send[], owner: string): void {
    const characters = sends.reduce((sum, { args }) => sum + args.length, this.#characters)
    if (this.#size + sends.length > SENDS_MAX || characters > CHARACTERS_MAX) {
      throw new TroupeError(
        'OUTBOX_FULL',
        `the outbox of ${owner} would exceed ${SENDS_MAX} sends or 8 MiB, so the call changed nothing; retry later, and look for a failing send with troupe inspect`,
      )
    }
    for (const send of sends) {
      this.#enqueue(send)
      this.#uncommitted.add(send)
    }
  }

  committed(sends: readonly Send[]): void {
    for (const send of sends) this.#uncommitted.delete(send)
  }

  /** The sends to attempt now. Report each back to `delivered` or `failed`. */
  start(now: number): Send[] {
    const started: Send[] = []
    for (const [head] of this.#queues.values()) {
      if (this.#inFlight.size >= IN_FLIGHT_MAX) break
      if (head === undefined || head.dueAt > now) continue
      if (this.#inFlight.has(head) || this.#uncommitted.has(head)) continue
      this.#inFlight.add(head)
      started.push(head)
    }
    return started
  }

  delivered(send: Send): void {
    const target = qualified(send.type, send.id)
    const queue = this.#queues.get(target) as Send[]
    queue.shift()
    // Moves the target to the back, so that busy targets do not starve the others.
    this.#queues.delete(target)
    if (queue.length > 0) this.#queues.set(target, queue)
    this.#inFlight.delete(send)
    this.#delivered.push(send)
    this.#size--
    this.#characters -= send.args.length
  }

  failed(send: Send, reason: string, now: number): void {
    this.#inFlight.delete(send)
    postpone(send, reason, now)
  }

  /** The sends that the next write removes from the store. */
  takeDelivered(): Send[] {
    return this.#delivered.splice(0)
  }

  /** When to wake the entity: for a retry, or in case its node stops during an attempt. */
  dueAt(now: number): number {
    let earliest = Infinity
    for (const [head] of this.#queues.values()) {
      const { dueAt } = head as Send
      earliest = Math.min(earliest, dueAt > now ? dueAt : now + RECOVERY_MS)
    }
    return earliest
  }

  #enqueue(send: Send): void {
    const target = qualified(send.type, send.id)
    const queue = this.#queues.get(target)
    if (queue === undefined) this.#queues.set(target, [send])
    else queue.push(send)
    this.#size++
    this.#characters += send.args.length
  }
}

const SENDS_MAX = 10_000
const CHARACTERS_MAX = 8 * 1024 * 1024
const IN_FLIGHT_MAX = 128
const RECOVERY_MS = 1_000
