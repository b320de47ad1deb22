import type { Counts } from '@troupe/crdt'
import { EdgeError } from '../errors.ts'
import { exceeds, type Refusal, type ToClient, type ToNode, WRITES_MAX, ZERO } from '../protocol.ts'
import { type Slot, slotId } from './ledger.ts'
import type { Mirror } from './mirror.ts'

/** What a channel syncs: a subscribed key's local copy, or the id of a `Slot` (this client's counts for one key). */
type Subject = Mirror | string

interface Channel {
  readonly id: number
  readonly subject: Subject
  isCurrent: boolean
  /** The counts being uploaded on this channel. Cleared once the upload's result is stored locally. */
  sent: Slot | undefined
}

export type Outcome =
  | { readonly type: 'Received'; readonly mirror: Mirror }
  /**
   * A write's result. Store it locally, then call `Exchange.recorded`. `held` is the cluster's copy of the uploaded
   * counts, or undefined if the cluster has dropped them.
   */
  | { readonly type: 'Written'; readonly slot: Slot; readonly held: Counts | undefined }
  /** `dropped` has lost its copy, which the client may no longer read. Store it again. */
  | { readonly type: 'Refused'; readonly error: EdgeError; readonly dropped?: Mirror }

export class Exchange {
  readonly #byId = new Map<number, Channel>()
  readonly #bySubject = new Map<Subject, Channel>()
  readonly #writers = new Set<Channel>()
  readonly #refusals = new Map<Subject, EdgeError>()
  readonly #closed: number[] = []
  /** The ids of counter slots to upload, longest waiting first, so that busy keys cannot starve the others. */
  readonly #queue = new Set<string>()
  #nextId = 0

  isCurrent(mirror: Mirror): boolean {
    return this.#bySubject.get(mirror)?.isCurrent === true
  }

  refusalOf(subject: Subject): EdgeError | undefined {
    return this.#refusals.get(subject)
  }

  retryRefused(): void {
    this.#refusals.clear()
  }

  /** Yields the messages to send. The caller may stop iterating at any point. */
  *outgoing(mirrors: Iterable<Mirror>, pending: ReadonlyMap<string, Slot>): Generator<ToNode> {
    yield* this.#closings()
    for (const mirror of mirrors) {
      if (this.#bySubject.has(mirror) || this.#refusals.has(mirror)) continue
      const { key, cursor } = mirror
      mirror.open()
      yield {
        type: 'OpenRead',
        channel: this.#open(mirror).id,
        name: key.name,
        typeName: key.type.typeName,
        cursor,
      }
    }
    if (pending.size === 0) return
    for (const id of pending.keys()) this.#queue.add(id)
    for (const id of this.#queue) {
      const slot = pending.get(id)
      if (slot === undefined) this.#queue.delete(id)
      else if (!(yield* this.#upload(id, slot))) return
    }
  }

  receive(message: Extract<ToClient, { channel: number }>): Outcome | undefined {
    const channel = this.#byId.get(message.channel)
    if (channel === undefined) return undefined
    const { subject, sent } = channel
    if (message.type === 'Refused') {
      this.close(subject)
      const [access, name] =
        typeof subject === 'string' ? ['write', sent?.name] : ['read', subject.key.name]
      // The error needs the key's name, which an idle write channel lacks. The next upload will report the refusal.
      if (name === undefined) return undefined
      const error = new EdgeError(
        message.code,
        `cannot ${access} ${name}: ${EXPLANATIONS[message.code]}`,
      )
      this.#refusals.set(subject, error)
      if (message.code !== 'FORBIDDEN' || typeof subject === 'string' || !subject.hasCopy)
        return { type: 'Refused', error }
      subject.clear()
      return { type: 'Refused', error, dropped: subject }
    }
    if (message.type === 'Stored' || message.type === 'Forgotten')
      return (
        sent && {
          type: 'Written',
          slot: sent,
          held: message.type === 'Stored' ? message.held : undefined,
        }
      )
    if (typeof subject === 'string') return undefined
    if (message.type === 'Absent') subject.clear()
    else if (!subject.apply(message)) this.close(subject)
    channel.isCurrent = message.type === 'Absent' || message.end !== undefined
    return { type: 'Received', mirror: subject }
  }

  /** Allows the next upload of `slot`. Call it once the previous upload's result is stored locally. */
  recorded(slot: Slot): void {
    const channel = this.#bySubject.get(slotId(slot))
    if (channel) channel.sent = undefined
  }

  close(subject: Subject): void {
    const channel = this.#bySubject.get(subject)
    if (channel === undefined) return
    this.#bySubject.delete(subject)
    this.#byId.delete(channel.id)
    this.#writers.delete(channel)
    this.#closed.push(channel.id)
  }

  /** Returns false if all write channels are busy. */
  *#upload(id: string, slot: Slot): Generator<ToNode, boolean> {
    const { name, typeName, secret, total, confirmed } = slot
    let channel = this.#bySubject.get(id)
    if (channel?.sent || this.#refusals.has(id)) return true
    if (channel === undefined) {
      if (this.#writers.size >= WRITES_MAX) {
        const idle = [...this.#writers].find(({ sent }) => sent === undefined)
        if (idle === undefined) return false
        this.close(idle.subject)
        yield* this.#closings()
      }
      this.#writers.add((channel = this.#open(id)))
      yield { type: 'OpenWrite', channel: channel.id, name, typeName, secret }
    }
    channel.sent = slot
    this.#queue.delete(id)
    yield { type: 'Write', channel: channel.id, total, wasStored: exceeds(confirmed, ZERO) }
    return true
  }

  *#closings(): Generator<ToNode> {
    while (this.#closed.length > 0) yield { type: 'Close', channel: this.#closed.pop() as number }
  }

  #open(subject: Subject): Channel {
    const channel = { id: this.#nextId++, subject, isCurrent: false, sent: undefined }
    this.#byId.set(channel.id, channel)
    this.#bySubject.set(subject, channel)
    return channel
  }
}

const EXPLANATIONS: Readonly<Record<Refusal, string>> = {
  FORBIDDEN: "the app's edge option does not list it, or edge.authorize denies it",
  KEY_DELETED: 'it was deleted; discard(key) drops the unsynced updates',
  KEY_HAS_OTHER_TYPE: 'it has another type in the cluster; use the same key on both sides',
  TOO_MANY_KEYS: 'the node has reached keysMax; delete unused keys',
}
