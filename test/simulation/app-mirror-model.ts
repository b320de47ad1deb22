/** The app of `app-mirror.ts`, and the store that records each state that its entities have had. */
import { isDeepStrictEqual } from 'node:util'
import { defineApp, entity, mirror, type NodeContext, UserError } from 'troupe'
import { memoryStore, type PersistenceStore, type Write } from 'troupe/persistence'
import { decodeRecord } from '../../packages/troupe/src/record/record.ts'
import { withMethods } from '../../packages/troupe/src/store/open-store.ts'

interface Lot {
  /** Each run of a method takes a new number, so that a discarded run differs from its retry. */
  bid: number
  isOpen: boolean
  note: number
  views: number
}

type EntryOf = (lot: Lot, id: string) => unknown
export type MirrorName = 'prices' | 'cards'
export type Functions = Partial<Record<MirrorName, EntryOf>>

const price: EntryOf = ({ isOpen, bid }) => (isOpen ? bid : undefined)
const card: EntryOf = ({ bid, note }, id) => ({ id, bid, notes: [note] })

/** The mirrors of each release. */
export const RELEASES: readonly Functions[] = [
  {},
  { prices: price },
  { prices: price, cards: card },
  {
    prices: ({ bid }) => (bid % 4 === 0 ? undefined : -bid),
    cards: ({ bid, isOpen }, id) => (isOpen ? { id, bid: -bid, notes: [{ bid }] } : undefined),
  },
]

/** For reading. A mirror's name identifies its map. */
export const MIRRORS = { prices: mirror('prices', price), cards: mirror('cards', card) }
export const METHODS = ['bid', 'bid', 'bid', 'close', 'note', 'view', 'remove', 'refuse'] as const
export const BUSY_IDS = ['a', 'b', 'c', 'd', 'e']
/** These change only between storms, so that a missing entry cannot pass for a later deletion. */
export const QUIET_IDS = ['x', 'y', 'z']
export const IDS = [...BUSY_IDS, ...QUIET_IDS]

export function releaseOf(
  functions: Functions,
  next: () => number,
  setup: (node: NodeContext) => void,
  limit: (node: NodeContext) => void,
) {
  const lot = entity('lot', {
    state: { bid: 0, isOpen: false, note: 0, views: 0 },
    mirrors: Object.entries(functions).map(([name, entryOf]) => mirror(name, entryOf)),
    methods: {
      bid: (self) => void Object.assign(self.state, { bid: next(), isOpen: true }),
      close: (self) => void (self.state.isOpen = false),
      note: (self) => void (self.state.note = next()),
      view: (self) => void self.state.views++,
      remove: (self) => self.delete(),
      refuse(self) {
        Object.assign(self.state, { bid: next(), isOpen: true })
        throw new UserError('REFUSED')
      },
    },
  })
  return defineApp({ name: 'lots', entities: { lot }, deps: { limit }, setup })
}

export class RecordingStore {
  readonly #store = memoryStore()
  readonly #count: (situation: string) => void
  readonly #states = new Map(IDS.map((id) => [id, [undefined] as (Lot | undefined)[]]))
  readonly #removed = new Set<string>()
  readonly #held: Write[] = []
  /** What happens to the next write: it fails and is held back, or this function runs once it is stored. */
  atWrite: 'Hold' | (() => void) | undefined
  /** Set when the store accepts a held write. */
  hasLateWrite = false

  constructor(count: (situation: string) => void) {
    this.#count = count
  }

  get forNodes(): PersistenceStore {
    return withMethods(this.#store, {
      write: async (write) => {
        const act = this.atWrite
        this.atWrite = undefined
        if (act === 'Hold') {
          this.#held.push(write)
          throw new Error('store failure injected by the test')
        }
        const outcome = await this.#write(write)
        act?.()
        return outcome
      },
    })
  }

  /** Lets the held writes reach the store. */
  async land(): Promise<void> {
    const outcomes = await Promise.all(this.#held.splice(0).map((write) => this.#write(write)))
    for (const { type } of outcomes) this.#count(`late write ${type}`)
    this.hasLateWrite ||= outcomes.some(({ type }) => type === 'Written')
  }

  /** Returns the position of the current state in the entity's history. */
  positionOf(id: string): number {
    return this.#states.get(id)!.length - 1
  }

  entryOf(id: string, entryOf: EntryOf): unknown {
    const lot = this.#states.get(id)!.at(-1)
    return lot && entryOf(lot, id)
  }

  /** Returns the first position from `from` on, whose state has this entry in some release, or -1. */
  find(name: MirrorName, id: string, entry: unknown, from: number): number {
    const functions = RELEASES.flatMap((release) => release[name] ?? [])
    return this.#states
      .get(id)!
      .findIndex(
        (lot, i) =>
          i >= from && functions.some((each) => isDeepStrictEqual(lot && each(lot, id), entry)),
      )
  }

  describe(id: string, from: number): string {
    return JSON.stringify(this.#states.get(id)!.slice(from, from + 8))
  }

  async #write(write: Write): ReturnType<PersistenceStore['write']> {
    // A store in memory acts at once, so no other write comes between these.
    const [outcome, { state, revision }] = await Promise.all([
      this.#store.write(write),
      this.#store.peek!(write.id),
    ])
    if (outcome.type !== 'Written') return outcome
    const id = write.id.slice('lot|'.length)
    const json = state && decodeRecord(state, write.id).state
    this.#states.get(id)!.push(json === undefined ? undefined : (JSON.parse(json) as Lot))
    if (revision === 0) {
      this.#removed.add(id)
      this.#count('record removed')
    } else if (json !== undefined && this.#removed.delete(id)) this.#count('id used again')
    return outcome
  }
}
