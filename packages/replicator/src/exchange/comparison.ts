import type { Digest, Digests } from '@troupe/crdt'
import type { MessageOf } from '../protocol.ts'
import type { ReplicaTable } from '../replica-table.ts'

/**
 * The ids at which two replicas differ: entries of the key named by `of`, or whole keys if `of` is ''. If `ids` is
 * empty, all entries match, and the replicas differ only in the removals that they remember.
 */
export interface Difference {
  readonly of: string
  readonly ids: readonly Digest[]
}

/** Id ranges to request digests for. `isSecond` marks the recheck of a mismatch. */
interface Question {
  readonly of: string
  readonly bits: number
  readonly prefixes: readonly number[]
  readonly isSecond: boolean
}

/**
 * Finds the differences between this replica and a peer by walking their digest trees.
 *
 * Ranges whose digests differ are subdivided down to keys, and for large values down to entries. Changes may be in
 * flight, so a key or entry counts as different only if a second request confirms it. One request is outstanding at a
 * time, and each reply fits in one message.
 */
export class Comparison {
  readonly #table: ReplicaTable
  readonly #rangesMax: number
  readonly #questions: Question[] = [{ of: '', bits: 0, prefixes: [0], isSecond: false }]
  #asked: Question | undefined
  #number = 0

  constructor(table: ReplicaTable, messageBytesMax: number) {
    this.#table = table
    this.#rangesMax = Math.max(1, Math.floor(messageBytesMax / ANSWER_BYTES))
  }

  /** Returns the next request, or undefined when the comparison is finished. */
  next(): MessageOf<'Look'> | undefined {
    this.#asked = this.#questions.pop()
    this.#number++
    return this.again()
  }

  /** Returns the outstanding request, for resending. */
  again(): MessageOf<'Look'> | undefined {
    if (this.#asked === undefined) return undefined
    const { of, bits, prefixes } = this.#asked
    return { type: 'Look', number: this.#number, of, bits, prefixes }
  }

  /** Returns the differences that a reply confirms, or undefined for a stale reply. */
  answered(answer: MessageOf<'Parts' | 'Items'>): readonly Difference[] | undefined {
    const asked = this.#asked
    if (asked === undefined || answer.number !== this.#number) return undefined
    const mine = digestsOf(asked.of, this.#table)
    if (mine === undefined) return []
    return answer.type === 'Items'
      ? this.#compareItems(asked, answer, mine)
      : this.#compareParts(asked, answer, mine)
  }

  #compareParts(
    asked: Question,
    { digests }: MessageOf<'Parts'>,
    mine: Digests,
  ): readonly Difference[] {
    const { of, bits, prefixes } = asked
    const differing: number[] = []
    const parts: number[] = []
    for (const prefix of prefixes) mine.divide(bits, prefix, parts)
    for (const [index, part] of parts.entries()) {
      if (part === digests[index]) continue
      differing.push((prefixes[Math.floor(index / PARTS)] ?? 0) * PARTS + (index % PARTS))
    }
    this.#ask({ of, bits: bits + PART_BITS, isSecond: false }, differing)
    return differing.length === 0 ? hiddenIn(asked) : []
  }

  #compareItems(
    asked: Question,
    { items, ranges }: MessageOf<'Items'>,
    mine: Digests,
  ): readonly Difference[] {
    const { of, bits, prefixes, isSecond } = asked
    const own: number[] = []
    for (const prefix of prefixes.slice(0, ranges)) mine.list(bits, prefix, own)
    const theirs = byId(items)
    const ids: Digest[] = []
    for (const [id, item] of byId(own)) {
      const other = theirs.get(id)
      theirs.delete(id)
      if (other?.high !== item.high || other.low !== item.low) ids.push(item.id)
    }
    for (const { id } of theirs.values()) ids.push(id)
    this.#ask(asked, prefixes.slice(ranges))
    if (ids.length === 0) return hiddenIn(asked)
    if (isSecond) return this.#settled(of, ids, byId(items))
    this.#ask(
      { of, bits: WORD_BITS, isSecond: true },
      ids.map(({ high }) => high),
    )
    return []
  }

  /**
   * Returns the confirmed differences, except large keys that both sides have, which are queued for comparison by
   * entry.
   */
  #settled(
    of: string,
    ids: readonly Digest[],
    theirs: ReadonlyMap<number, unknown>,
  ): readonly Difference[] {
    const differing = ids.filter((id) => {
      const entry = of === '' && theirs.has(keyOf(id)) ? this.#table.tree.find(id) : undefined
      if ((entry?.value?.entryDigests?.size ?? 0) <= FEW) return true
      this.#ask({ of: entry?.name ?? '', bits: 0, isSecond: false }, [0])
      return false
    })
    return differing.length === 0 ? [] : [{ of, ids: differing }]
  }

  #ask(question: Omit<Question, 'prefixes'>, prefixes: readonly number[]): void {
    const { of, bits, isSecond } = question
    for (let i = 0; i < prefixes.length; i += this.#rangesMax) {
      const part = prefixes.slice(i, i + this.#rangesMax)
      this.#questions.push({ of, bits, prefixes: part, isSecond })
    }
  }
}

/**
 * Handles a reply in which all entries match. If those are all entries of a key whose digest differs, the difference
 * must be in its remembered removals, so it reports that.
 */
function hiddenIn({ of, bits }: Question): readonly Difference[] {
  return of !== '' && bits === 0 ? [{ of, ids: [] }] : []
}

/** Builds the reply to a `Look`: the local digests of the requested ranges, up to the message size. */
export function answerTo(
  { number, of, bits, prefixes }: MessageOf<'Look'>,
  table: ReplicaTable,
  messageBytesMax: number,
): MessageOf<'Parts' | 'Items'> {
  const mine = digestsOf(of, table)
  if (mine?.isDivisible(bits) === true) {
    const digests: number[] = []
    for (const prefix of prefixes) mine.divide(bits, prefix, digests)
    return { type: 'Parts', number, digests }
  }
  const items: number[] = []
  let ranges = 0
  for (const prefix of prefixes) {
    mine?.list(bits, prefix, items)
    ranges++
    if (items.length * WORD_BYTES >= messageBytesMax) break
  }
  return { type: 'Items', number, ranges, items }
}

function digestsOf(of: string, table: ReplicaTable): Digests | undefined {
  return of === '' ? table.tree : table.find(of)?.value?.entryDigests
}

interface Item extends Digest {
  readonly id: Digest
}

function byId(items: readonly number[]): Map<number, Item> {
  const all = new Map<number, Item>()
  for (let i = 0; i + 3 < items.length; i += 4) {
    const [idHigh = 0, idLow = 0, high = 0, low = 0] = items.slice(i, i + 4)
    const id = { high: idHigh, low: idLow }
    all.set(keyOf(id), { id, high, low })
  }
  return all
}

/** Packs 52 bits of an id into a number. */
function keyOf({ high, low }: Digest): number {
  return high * 2 ** 20 + (low >>> 12)
}

const WORD_BITS = 32
const WORD_BYTES = 4
const PART_BITS = 4
const PARTS = 16
const ANSWER_BYTES = PARTS * WORD_BYTES
/** Values with at most this many entries are sent whole, which is cheaper than comparing entries. */
const FEW = 8
