import type { Digest, Digests } from '@troupe/crdt'
import type { ReplicaTable } from '../table/replica-table.ts'
import type { MessageOf } from '../wire/protocol.ts'

/**
 * The ids at which two replicas differ: entries of the key named by `of`, or whole keys if `of` is ''. If `ids` is
 * empty, all entries match, and the replicas differ only in the removals that they remember.
 */
export interface Difference {
  readonly of: string
  readonly ids: readonly Digest[]
}

/** Id ranges to request digests for. `isSecond` marks the recheck of a mismatch. */
interface RangeRequest {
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
export class DigestComparison {
  readonly #table: ReplicaTable
  readonly #rangesPerRequestMax: number
  readonly #queuedRequests: RangeRequest[] = [{ of: '', bits: 0, prefixes: [0], isSecond: false }]
  #outstandingRequest: RangeRequest | undefined
  #requestNumber = 0

  constructor(table: ReplicaTable, messageBytesMax: number) {
    this.#table = table
    this.#rangesPerRequestMax = Math.max(1, Math.floor(messageBytesMax / ANSWER_BYTES))
  }

  /** Returns the next request, or undefined when the comparison is finished. */
  nextRequest(): MessageOf<'Look'> | undefined {
    this.#outstandingRequest = this.#queuedRequests.pop()
    this.#requestNumber++
    return this.currentRequest()
  }

  /** Returns the outstanding request, for resending. */
  currentRequest(): MessageOf<'Look'> | undefined {
    if (this.#outstandingRequest === undefined) return undefined
    const { of, bits, prefixes } = this.#outstandingRequest
    return { type: 'Look', number: this.#requestNumber, of, bits, prefixes }
  }

  /** Returns the differences that a reply confirms, or undefined for a stale reply. */
  replyReceived(answer: MessageOf<'Parts' | 'Items'>): readonly Difference[] | undefined {
    const asked = this.#outstandingRequest
    if (asked === undefined || answer.number !== this.#requestNumber) return undefined
    const mine = digestsOf(asked.of, this.#table)
    if (mine === undefined) return []
    return answer.type === 'Items'
      ? this.#compareItems(asked, answer, mine)
      : this.#compareSubranges(asked, answer, mine)
  }

  #compareSubranges(
    asked: RangeRequest,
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
    this.#queueRequests({ of, bits: bits + PART_BITS, isSecond: false }, differing)
    return differing.length === 0 ? tombstoneDifference(asked) : []
  }

  #compareItems(
    asked: RangeRequest,
    { items, ranges }: MessageOf<'Items'>,
    mine: Digests,
  ): readonly Difference[] {
    const { of, bits, prefixes, isSecond } = asked
    const own: number[] = []
    for (const prefix of prefixes.slice(0, ranges)) mine.list(bits, prefix, own)
    const theirs = itemsById(items)
    const ids: Digest[] = []
    for (const [id, item] of itemsById(own)) {
      const other = theirs.get(id)
      theirs.delete(id)
      if (other?.high !== item.high || other.low !== item.low) ids.push(item.id)
    }
    for (const { id } of theirs.values()) ids.push(id)
    this.#queueRequests(asked, prefixes.slice(ranges))
    if (ids.length === 0) return tombstoneDifference(asked)
    if (isSecond) return this.#confirmedDifferences(of, ids, itemsById(items))
    this.#queueRequests(
      { of, bits: WORD_BITS, isSecond: true },
      ids.map(({ high }) => high),
    )
    return []
  }

  /**
   * Returns the confirmed differences, except large keys that both sides have, which are queued for comparison by
   * entry.
   */
  #confirmedDifferences(
    of: string,
    ids: readonly Digest[],
    theirs: ReadonlyMap<number, unknown>,
  ): readonly Difference[] {
    const differing = ids.filter((id) => {
      const entry = of === '' && theirs.has(packId(id)) ? this.#table.tree.find(id) : undefined
      if ((entry?.value?.entryDigests?.size ?? 0) <= FEW) return true
      this.#queueRequests({ of: entry?.name ?? '', bits: 0, isSecond: false }, [0])
      return false
    })
    return differing.length === 0 ? [] : [{ of, ids: differing }]
  }

  #queueRequests(question: Omit<RangeRequest, 'prefixes'>, prefixes: readonly number[]): void {
    const { of, bits, isSecond } = question
    for (let i = 0; i < prefixes.length; i += this.#rangesPerRequestMax) {
      const part = prefixes.slice(i, i + this.#rangesPerRequestMax)
      this.#queuedRequests.push({ of, bits, prefixes: part, isSecond })
    }
  }
}

/**
 * Handles a reply in which all entries match. If those are all entries of a key whose digest differs, the difference
 * must be in its remembered removals, so it reports that.
 */
function tombstoneDifference({ of, bits }: RangeRequest): readonly Difference[] {
  return of !== '' && bits === 0 ? [{ of, ids: [] }] : []
}

/** Builds the reply to a `Look`: the local digests of the requested ranges, up to the message size. */
export function buildDigestReply(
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

function itemsById(items: readonly number[]): Map<number, Item> {
  const all = new Map<number, Item>()
  for (let i = 0; i + 3 < items.length; i += 4) {
    const [idHigh = 0, idLow = 0, high = 0, low = 0] = items.slice(i, i + 4)
    const id = { high: idHigh, low: idLow }
    all.set(packId(id), { id, high, low })
  }
  return all
}

/** Packs 52 bits of an id into a number. */
function packId({ high, low }: Digest): number {
  return high * 2 ** 20 + (low >>> 12)
}

const WORD_BITS = 32
const WORD_BYTES = 4
const PART_BITS = 4
const PARTS = 16
const ANSWER_BYTES = PARTS * WORD_BYTES
/** Values with at most this many entries are sent whole, which is cheaper than comparing entries. */
const FEW = 8
