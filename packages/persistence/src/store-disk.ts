import { ActorError, type ActorSystem, type Disk } from '@troupe/actor'
import { Persistence } from './persistence.ts'
import { type Encoded, revisionAfter, type Stored, type Write } from './store.ts'

/**
 * Creates a `Disk` backed by the system's store, so that a durable delivery queue survives a move to another machine.
 * Each file is stored like an entity, with its name as the id.
 *
 * A file has one writer at a time. A conflicting write fails with QUEUE_FAILED.
 */
export function storeDisk(system: ActorSystem): Disk {
  return new StoreDisk(Persistence.get(system), system.platform.random.below(WRITERS) + 1)
}

/** Stores a file as a state, followed by one event per append. */
class StoreDisk implements Disk {
  readonly #persistence: Persistence
  /** A random id that identifies this disk's writes. It is stored in the schema `version` field. */
  readonly #writer: number
  readonly #files = new Map<string, Known>()

  constructor(persistence: Persistence, writer: number) {
    this.#persistence = persistence
    this.#writer = writer
  }

  async read(id: string): Promise<Uint8Array | undefined> {
    const loaded = await this.#persistence.load(id, NO_EPOCH)
    if (loaded.type === 'Fenced') throw writtenByOthers(id)
    this.#files.set(id, { revision: loaded.revision, isInDoubt: false })
    const parts: Stored[] = loaded.state === undefined ? [] : [loaded.state]
    for (let after = loaded.state?.revision ?? 0; after < loaded.revision;) {
      const events = await this.#persistence.events(id, after, PAGE)
      const last = events.at(-1)
      if (last === undefined) break
      parts.push(...events)
      after = last.revision
    }
    return parts.length === 0 ? undefined : joined(parts)
  }

  replace(id: string, content: Uint8Array): Promise<void> {
    const state = this.#encoded(content)
    return this.#write(id, (after) => ({ events: [], state, forgetUpTo: after }))
  }

  append(id: string, content: Uint8Array): Promise<void> {
    const events = [this.#encoded(content)]
    return this.#write(id, () => ({ events, state: undefined, forgetUpTo: 0 }))
  }

  remove(id: string): Promise<void> {
    return this.#write(id, (after) => ({ events: [], state: null, forgetUpTo: after }))
  }

  async #write(
    id: string,
    change: (after: number) => Pick<Write, 'events' | 'state' | 'forgetUpTo'>,
  ): Promise<void> {
    if (!this.#files.has(id)) await this.read(id)
    const file = this.#files.get(id) as Known
    const write = { id, epoch: NO_EPOCH, after: file.revision, tags: [], ...change(file.revision) }
    const { isInDoubt } = file
    file.isInDoubt = true
    const outcome = await this.#persistence.write(write)
    if (outcome.type === 'Written') {
      file.revision = revisionAfter(write)
      file.isInDoubt = false
    } else if (outcome.type === 'Refused') {
      file.isInDoubt = isInDoubt
      throw new ActorError('QUEUE_FAILED', `${id} cannot be written: ${outcome.reason}`)
    } else if (outcome.type === 'Conflict' && isInDoubt && (await this.#isOurs(id, file))) {
      // The previous, unconfirmed write was stored after all.
      file.revision++
      file.isInDoubt = false
      await this.#write(id, change)
    } else throw writtenByOthers(id)
  }

  /** Checks whether this disk made the write that follows `revision`. */
  async #isOurs(id: string, { revision }: Known): Promise<boolean> {
    const [event] = await this.#persistence.events(id, revision, 1)
    const loaded = await this.#persistence.load(id, NO_EPOCH)
    const written = event ?? (loaded.type === 'Loaded' ? loaded.state : undefined)
    return written?.revision === revision + 1 && written.version === this.#writer
  }

  #encoded(bytes: Uint8Array): Encoded {
    return { bytes, version: this.#writer }
  }
}

interface Known {
  revision: number
  /** Whether a write after `revision` has an unknown outcome. */
  isInDoubt: boolean
}

function joined(parts: readonly Encoded[]): Uint8Array {
  const content = new Uint8Array(parts.reduce((sum, { bytes }) => sum + bytes.length, 0))
  let at = 0
  for (const { bytes } of parts) {
    content.set(bytes, at)
    at += bytes.length
  }
  return content
}

function writtenByOthers(id: string): ActorError {
  return new ActorError(
    'QUEUE_FAILED',
    `${id} was changed by another writer, so this write was refused; give each controller its own durable queue`,
  )
}

/** Files use no fencing epoch; revisions detect other writers. */
const NO_EPOCH = 0
const PAGE = 500
/** The largest `version` that every store can hold. */
const WRITERS = 2 ** 31 - 1
