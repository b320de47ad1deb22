import type { Header, HeaderNotes } from '../durable/durable-record.ts'
import { ageOf, type Fact, factOf } from './ages.ts'
import type { Unpruned } from './copy.ts'

/** What this process notes in the header of its stored copy, so that its successor can judge that copy. */
export class OwnCopy {
  /** See `Copy`. */
  readonly survivors: Set<string> = new Set()
  readonly peers: Set<string> = new Set()
  isClosed: true | undefined
  /** The latest member that was removed while this process stayed. */
  outlived: string = ''
  /** Once the remaining members have acknowledged all writes of this leaving node: the keys written since. */
  unsent: Set<string> | undefined
  /** Until recovery ends, the store holds the keys of an earlier process, and keeps its notes. */
  #loaded: HeaderNotes | undefined

  loaded({ replica, writer = replica, unsent, ages = [] }: Header): void {
    // An earlier release has not noted its survivors.
    const copy = { writer, survivors: [], departed: [writer], active: [] }
    const all = ages.length > 0 ? ages : [ageOf({ kind: 'Copy', copy, at: 0 }, 0)]
    this.#loaded = { writer, unsent, ages: all.filter(({ kind }) => kind !== 'HandedOver') }
  }

  /** Returns the copies whose data the store held. */
  recovered(now: number): readonly Fact[] {
    const ages = this.#loaded?.ages ?? []
    this.#loaded = undefined
    return ages.filter(({ kind }) => kind === 'Copy').map((age) => factOf(age, now))
  }

  /** Returns whether the notes have changed. */
  written(name: string): boolean {
    this.unsent?.add(name)
    if (this.#loaded?.writer === undefined) return this.unsent !== undefined
    this.#loaded = { ages: this.#loaded.ages ?? [] }
    return true
  }

  /** `unpruned` includes the members. The bounds keep the copy within one message. */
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
