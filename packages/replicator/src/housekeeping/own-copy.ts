import type { Header, HeaderNotes } from '../durable/durable-record.ts'
import { ageOf, type Fact, factOf } from './ages.ts'
import type { Unpruned } from './copy.ts'

/** Builds the metadata in this node's store header, from which the next process decides whether the data is current. */
export class OwnCopy {
  /** The members that may outlive this process. */
  readonly survivors: Set<string> = new Set()
  readonly peers: Set<string> = new Set()
  isClosed: true | undefined
  /** The uid of the member most recently removed while this node remained a member. */
  outlived: string = ''
  /**
   * The keys that this leaving node wrote after the remaining members had acknowledged everything. Undefined until
   * then.
   */
  unsent: Set<string> | undefined
  /** The previous process's metadata, which stays in the store's header until recovery ends. */
  #loaded: HeaderNotes | undefined

  /** Begins recovery. `header` is undefined for a new node slot. */
  loaded(header: Header | undefined): void {
    if (header === undefined) return void (this.#loaded = {})
    const { replica, writer = replica, unsent, ages = [] } = header
    // A header from an earlier release has no description of its store (`Copy`), so supply a default.
    const copy = { writer, survivors: [], departed: [writer], active: [] }
    const all = ages.length > 0 ? ages : [ageOf({ kind: 'Copy', copy, at: 0 }, 0)]
    this.#loaded = { writer, unsent, ages: all.filter(({ kind }) => kind !== 'HandedOver') }
  }

  /**
   * Ends recovery, so that the next header describes this process. Returns the descriptions of stores (`Copy`) from the
   * old header.
   */
  recovered(now: number): readonly Fact[] {
    const ages = this.#loaded?.ages ?? []
    this.#loaded = undefined
    return ages.filter(({ kind }) => kind === 'Copy').map((age) => factOf(age, now))
  }

  /** Records a local write. Returns whether the header must be stored again. */
  written(name: string): boolean {
    this.unsent?.add(name)
    if (this.#loaded?.writer === undefined) return this.unsent !== undefined
    this.#loaded = { ages: this.#loaded.ages ?? [] }
    return true
  }

  /**
   * Builds the store header's metadata. Truncates the replica lists so that they fit in one message. `unpruned`
   * includes current members.
   */
  notes(writer: string, unpruned: Unpruned, facts: Fact[], now: number, wall: number): HeaderNotes {
    const departed = [writer, ...unpruned.departed].slice(0, 2_000)
    const active = unpruned.active.slice(-5_000)
    const copy = {
      writer,
      survivors: [...this.survivors],
      departed,
      active,
      peers: [...this.peers],
      isClosed: this.isClosed,
      hasOutlived: unpruned.departed.includes(this.outlived) || undefined,
    }
    const own = ageOf({ kind: 'Copy', copy, at: now }, now)
    if (this.#loaded) return { ...this.#loaded, ages: [...(this.#loaded.ages ?? []), own] }
    const ages = [...facts.map((fact) => ageOf(fact, now)), own]
    return { ages, notedAt: wall, unsent: this.unsent && [...this.unsent] }
  }
}
