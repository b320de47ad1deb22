import { type Header, writerOf } from '../durable/durable-record.ts'

/** The header of the copy in another node slot. */
export interface ListedCopy extends Header {
  readonly slot: string
}

/** What a node knows when it chooses the copies to merge. */
export interface Knowledge {
  readonly wallMs: number
  /** The `aliveAt` of the copy that this node has inherited, if any. */
  readonly ownAliveAt: number | undefined
  readonly forgottenBefore: number
  readonly tombstoneMs: number
  readonly pruneAfterMs: number
  /** Whether a member has sent this node all that the copy holds. */
  wasSent(copy: ListedCopy): boolean
  /** How long the cluster has run since this process left it, if known. */
  outlivedMs(writer: string): number | undefined
}

export interface Choice {
  /** The copies that may hold a confirmed write which this node lacks, newest first. */
  readonly wanted: readonly { readonly copy: ListedCopy; readonly outlivedMs: number | undefined }[]
  /** The copies that are left out only because their dates contradict this node's clock. */
  readonly misdated: readonly ListedCopy[]
}

/**
 * Chooses the copies to merge. It leaves out those that a member has sent, and two kinds that would bring back expired
 * or removed data: a copy that a cluster has outlived by `pruneAfterMs`, and one that is older than the tombstones.
 */
export function chooseCopiesToMerge(copies: readonly ListedCopy[], known: Knowledge): Choice {
  const { wallMs, tombstoneMs } = known
  // If this node's clock is far behind, all copies seem to be from the future. So a copy is only distrusted if it is
  // also far ahead of another one.
  const reference = known.ownAliveAt ?? Math.min(...copies.map(({ aliveAt }) => aliveAt))
  const latest = Math.max(wallMs, reference) + tombstoneMs
  const dates = copies.flatMap(({ aliveAt }) => (aliveAt > latest ? [] : Math.min(aliveAt, wallMs)))
  const earliest = Math.max(known.forgottenBefore, Math.max(...dates) - tombstoneMs)
  const isTimely = ({ aliveAt }: ListedCopy): boolean => earliest <= aliveAt && aliveAt <= latest
  const outlived = new Map<string, number>()
  for (const { kind, name, ageMs } of copies.filter(isTimely).flatMap(({ ages = [] }) => ages))
    if (kind === 'Outlived') outlived.set(name, Math.max(ageMs, outlived.get(name) ?? 0))
  const unseen = copies
    .filter((copy) => !known.wasSent(copy))
    .sort((a, b) => (b.notedAt ?? b.aliveAt) - (a.notedAt ?? a.aliveAt))
    .map((copy) => {
      const writer = writerOf(copy)
      const ms = Math.max(known.outlivedMs(writer) ?? -1, outlived.get(writer) ?? -1)
      return { copy, outlivedMs: ms < 0 ? undefined : ms }
    })
    .filter(({ outlivedMs = -1 }) => outlivedMs < known.pruneAfterMs)
  return {
    wanted: unseen.filter(({ copy }) => isTimely(copy)),
    misdated: unseen
      .map(({ copy }) => copy)
      .filter((copy) => !isTimely(copy) && Math.max(copy.aliveAt, earliest) > wallMs),
  }
}
