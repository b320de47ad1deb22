import type { Header, HeaderNotes } from '../durable/durable-record.ts'
import type { Unpruned } from '../wire/copy-info.ts'
import { encodeFact, type Fact, decodeFact } from '../wire/facts.ts'

/** Builds the metadata in this node's store header, from which the next process decides whether the data is current. */
export class StoreHeaderBuilder {
  /** The members that may outlive this process. */
  readonly mayOutliveSelf: Set<string> = new Set()
  readonly peers: Set<string> = new Set()
  isCleanShutdown: true | undefined
  /** The uid of the member most recently removed while this node remained a member. */
  lastRemovedMember: string = ''
  /**
   * The keys that this leaving node wrote after the remaining members had acknowledged everything. Undefined until
   * then.
   */
  unsentKeys: Set<string> | undefined
  /** The previous process's metadata, which stays in the store's header until recovery ends. */
  #previousHeader: HeaderNotes | undefined

  /** Begins recovery. `header` is undefined for a new node slot. */
  recoveryStarted(header: Header | undefined): void {
    if (header === undefined) return void (this.#previousHeader = {})
    const { replica, writer = replica, unsent, ages = [] } = header
    // A header from release 0.4 or earlier has no description of its store (`Copy`), so supply a default.
    const copy = { writer, survivors: [], departed: [writer], active: [] }
    const all = ages.length > 0 ? ages : [encodeFact({ kind: 'Copy', copy, at: 0 }, 0)]
    this.#previousHeader = { writer, unsent, ages: all.filter(({ kind }) => kind !== 'HandedOver') }
  }

  /**
   * Ends recovery, so that the next header describes this process. Returns the descriptions of stores (`Copy`) from the
   * old header.
   */
  recoveryFinished(now: number): readonly Fact[] {
    const ages = this.#previousHeader?.ages ?? []
    this.#previousHeader = undefined
    return ages.filter(({ kind }) => kind === 'Copy').map((age) => decodeFact(age, now))
  }

  /** Records a local write. Returns whether the header must be stored again. */
  recordWrite(name: string): boolean {
    this.unsentKeys?.add(name)
    if (this.#previousHeader?.writer === undefined) return this.unsentKeys !== undefined
    this.#previousHeader = { ages: this.#previousHeader.ages ?? [] }
    return true
  }

  /**
   * Builds the store header's metadata. Truncates the replica lists so that they fit in one message. `unpruned`
   * includes current members.
   */
  buildMetadata(
    writer: string,
    unpruned: Unpruned,
    facts: Fact[],
    now: number,
    wall: number,
  ): HeaderNotes {
    const departed = [writer, ...unpruned.departed].slice(0, 2_000)
    const active = unpruned.active.slice(-5_000)
    const copy = {
      writer,
      survivors: [...this.mayOutliveSelf],
      departed,
      active,
      peers: [...this.peers],
      isClosed: this.isCleanShutdown,
      hasOutlived: unpruned.departed.includes(this.lastRemovedMember) || undefined,
    }
    const own = encodeFact({ kind: 'Copy', copy, at: now }, now)
    if (this.#previousHeader)
      return { ...this.#previousHeader, ages: [...(this.#previousHeader.ages ?? []), own] }
    const ages = [...facts.map((fact) => encodeFact(fact, now)), own]
    return { ages, notedAt: wall, unsent: this.unsentKeys && [...this.unsentKeys] }
  }
}
