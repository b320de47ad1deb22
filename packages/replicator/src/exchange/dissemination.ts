import type { UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import { type Environment, reportNotEncodable } from '../environment.ts'
import { MESSAGE_BYTES_LIMIT } from '../settings.ts'
import type { Changes, Entry, ReplicaTable } from '../table/replica-table.ts'
import {
  SettingsComparer,
  type SettingsReport,
  type DifferentSetting,
} from '../wire/common-settings.ts'
import type { Difference } from './digest-comparison.ts'
import { Peer, type PeerMetrics, type SentMessage } from './peer.ts'
import type { TombstoneHorizon } from './tombstone-horizon.ts'

/**
 * Sends local changes to the other nodes, and resends them until they are acknowledged.
 *
 * Received changes are not forwarded: their writer spreads them, or else anti-entropy does. With `areNeighbours`, they
 * are forwarded to all neighbours except their source. A new peer gets all data that it lacks, followed by `Complete`.
 * A delta for several peers is encoded once.
 */
export class Dissemination {
  readonly #table: ReplicaTable
  readonly #tombstoneHorizon: TombstoneHorizon
  readonly #settingsComparer: SettingsComparer
  readonly #env: Environment
  /** Called right before `Complete` is sent to a node. */
  readonly #onPeerSynced: (node: UniqueAddress) => void
  readonly #peers = new Map<string, Peer>()
  #unsentAcks = new Map<string, { readonly to: UniqueAddress; readonly numbers: number[] }>()

  constructor(
    env: Environment,
    table: ReplicaTable,
    removals: TombstoneHorizon,
    caughtUp: (node: UniqueAddress) => void = () => {},
  ) {
    this.#onPeerSynced = caughtUp
    this.#env = env
    this.#table = table
    this.#tombstoneHorizon = removals
    this.#settingsComparer = new SettingsComparer(env.settings)
  }

  // ---- nodes ----

  /** Returns undefined if `node` does not take part in replication. */
  peer(node: string): Peer | undefined {
    return this.#peers.get(node)
  }

  /** Adds a peer for future writes. `AntiEntropy` finds the existing data that it lacks. */
  addPeer(node: UniqueAddress, isNeighbour: boolean): void {
    const key = nodeKey(node)
    if (this.#peers.has(key)) return
    this.#peers.set(key, new Peer(node, this.#env.settings, () => this.#env.now(), isNeighbour))
  }

  removePeer(node: string): void {
    this.#peers.delete(node)
  }

  /**
   * Whether comparing digests with `node` is useful: its backlog is small, and it is not receiving its initial sync.
   */
  isNearlyInSync(node: UniqueAddress): boolean {
    const peer = this.#peers.get(nodeKey(node))
    return peer !== undefined && !peer.isSyncing && peer.keysBehind <= A_LITTLE
  }

  // ---- queueing changes ----

  /** Queues the local changes after `from` for all neighbours. */
  queueLocalWrite(entry: Entry, from: number): void {
    const { name, changes } = entry
    for (const peer of this.#peers.values())
      if (peer.isNeighbour) peer.queueChanges(name, from, changes)
    markQueued(entry, from)
  }

  /** Queues all the key's unsent changes for all neighbours, including changes received from other nodes, and those after `from`. */
  queueUnsentChanges(entry: Entry, from: number = entry.queuedUpTo): void {
    const { name, changes, queuedUpTo: toldUpTo } = entry
    for (const peer of this.#peers.values()) {
      if (peer.isNeighbour) peer.requeueChanges(name, Math.min(from, toldUpTo), changes)
    }
    entry.queuedUpTo = changes
  }

  /** Whether this node must forward the changes that it receives. */
  get forwardsChanges(): boolean {
    return this.#env.settings.areNeighbours !== undefined
  }

  /** Queues the changes after `from` for all neighbours except their `source`. */
  forward(entry: Entry, from: number, source: string | undefined): void {
    const { name, changes } = entry
    for (const [node, peer] of this.#peers) {
      if (node === source) peer.skipEcho(name, from, changes)
      else if (peer.isNeighbour) peer.queueChanges(name, from, changes)
    }
    markQueued(entry, from)
  }

  /** Queues the full state of `entries` for `node`. */
  queueFullState(node: string, entries: Iterable<Entry>): void {
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    for (const { name, changes } of entries) peer.requeueChanges(name, 0, changes)
  }

  /** Queues the local version of the differing keys or entries for `node`. */
  queueRepair(node: string, { of, ids }: Difference): void {
    if (of === '') {
      const entries = ids.map((id) => this.#table.tree.find(id))
      this.queueFullState(
        node,
        entries.filter((entry) => entry !== undefined),
      )
      return
    }
    const entry = this.#table.find(of)
    if (entry !== undefined) this.#renumberAndQueue(node, entry, () => entry.value?.renew?.(ids))
  }

  /** Queues all retained removals for `node`. */
  queueTombstones(node: string): void {
    for (const entry of this.#table.entries) {
      if (entry.value?.renewRemovals === undefined) continue
      this.#renumberAndQueue(node, entry, () => entry.value?.renewRemovals?.())
    }
  }

  /**
   * Queues specific entries for `node`. A delta selects entries by change number, so `renew` first gives them new
   * numbers. Other peers that were waiting for these entries still get them.
   */
  #renumberAndQueue(node: string, entry: Entry, renew: () => void): void {
    const from = entry.changes
    renew()
    const { name, changes } = entry
    if (changes === from) return
    entry.trackedUpTo += changes - from
    this.#peers.get(node)?.requeueChanges(name, from, changes)
    for (const peer of this.#peers.values()) peer.extendBacklog(name, changes)
    markQueued(entry, from)
  }

  /** Returns the cluster-wide settings that differ on `node`. */
  differentSettings(node: string, report: SettingsReport): readonly DifferentSetting[] {
    const peer = this.#peers.get(node)
    return peer === undefined ? [] : this.#settingsComparer.differences(report, peer.isNeighbour)
  }

  /** Drops the key from every peer's backlog. */
  dropFromBacklogs(name: string): void {
    for (const peer of this.#peers.values()) peer.dropBacklog(name)
  }

  /** Whether `node` has acknowledged the key's queued changes up to `upTo`. */
  hasAcknowledged(node: string, name: string, upTo: number): boolean {
    return this.#peers.get(node)?.hasAcknowledged(name, upTo) ?? false
  }

  get peerKeys(): Iterable<string> {
    return this.#peers.keys()
  }

  /** Yields each peer's replication lag. */
  *peerLags(now: number): Generator<PeerMetrics> {
    for (const { node, keysBehind: behind, behindSince, roundTripMs } of this.#peers.values()) {
      const oldestMs = Math.max(0, now - behindSince)
      yield { address: node.address, keysBehind: behind, oldestMs, acknowledgedInMs: roundTripMs }
    }
  }

  /** Whether all peers have acknowledged all queued changes. */
  get isAllAcknowledged(): boolean {
    for (const peer of this.#peers.values()) if (peer.keysBehind > 0) return false
    return true
  }

  /** Sorts `nodes` by round-trip time, with unresponsive ones last. */
  fastestFirst(nodes: readonly string[]): readonly string[] {
    const slowness = (node: string): number =>
      this.#peers.get(node)?.expectedLatencyMs ?? Number.MAX_VALUE
    return nodes.toSorted((a, b) => slowness(a) - slowness(b))
  }

  get hasPendingMessages(): boolean {
    for (const peer of this.#peers.values())
      if (peer.inFlightCount > 0 || peer.hasKeysToSend) return true
    return false
  }

  // ---- sending ----

  /**
   * Sends queued changes as far as each peer's window allows. While local writes are being batched (`isMerging`), only
   * peers with a backlog or an unfinished initial sync get any. Returns true if deferred changes need another flush
   * after `REST_MS`.
   */
  flush(now: number, isMerging: boolean = false): boolean {
    const encoded = new Map<string, Encoded>()
    let isAnyResting = false
    for (const peer of this.#peers.values()) {
      if (
        peer.hasKeysToSend &&
        (peer.isSendDelayed(now) || (isMerging && peer.isSyncedAndFlushed))
      ) {
        isAnyResting = true
        continue
      }
      if (peer.hasKeysToSend) peer.flushStarted(now)
      for (const name of peer.keysToSend) {
        if (!peer.hasWindowSpace) break
        this.#sendKeyBacklog(peer, name, encoded, now)
      }
      peer.flushFinished()
      if (peer.shouldSendSyncComplete && peer.hasWindowSpace) {
        const forgottenBefore = Math.floor(
          this.#tombstoneHorizon.forgottenBefore(this.#env.wallMs()),
        )
        const report = this.#settingsComparer.reportFor(peer.isNeighbour)
        this.#onPeerSynced(peer.node)
        const number = peer.syncCompleteSent(now)
        this.#env.post(peer.node, { type: 'Complete', number, forgottenBefore, ...report })
      }
    }
    return isAnyResting
  }

  #sendKeyBacklog(peer: Peer, name: string, encoded: Map<string, Encoded>, now: number): void {
    const entry = this.#table.find(name)
    if (entry === undefined) {
      peer.dropBacklog(name)
      return
    }
    for (;;) {
      const from = peer.nextChangeToSend(name)
      if (from === undefined || !peer.hasWindowSpace) return
      let changes = encoded.get(name)
      if (changes === undefined || changes.from !== from) {
        changes = this.#encode(entry, from)
        if (changes === undefined) {
          peer.skipBacklog(name)
          return
        }
        if (!peer.isSyncing) encoded.set(name, changes)
      }
      this.#send(peer, entry, changes, now)
    }
  }

  /**
   * Sends the changes in `range` to `node` now, ahead of its backlog. Skips changes already in flight, unless
   * `isAgain`. Returns the change number at which it stopped, which the last message can take beyond `range`.
   */
  sendAheadOfBacklog(
    node: string,
    entry: Entry,
    range: { readonly from: number; readonly upTo: number },
    now: number,
    isAgain: boolean,
  ): number {
    const peer = this.#peers.get(node)
    if (peer === undefined || (!isAgain && peer.isAckedOrInFlight(entry.name, range.upTo)))
      return range.from
    let from = Math.max(range.from, peer.acknowledgedUpTo(entry.name))
    while (from < range.upTo) {
      const changes = this.#encode(entry, from)
      if (changes === undefined) break
      this.#send(peer, entry, changes, now)
      from = changes.upTo
    }
    return from
  }

  #encode(entry: Entry, from: number): Encoded | undefined {
    try {
      const changes = this.#table.encodeDelta(entry, from)
      const { length } = changes.state
      if (length > MESSAGE_BYTES_LIMIT) throw new RangeError(oversizedDeltaText(length))
      return { from, upTo: changes.upTo, state: changes.state, layout: changes.layout }
    } catch (error) {
      reportNotEncodable(this.#env, entry.name, error)
      return undefined
    }
  }

  #send(peer: Peer, entry: Entry, { from, upTo, state, layout }: Encoded, now: number): void {
    const { name, type, deletedAt } = entry
    const bytes = state.length + (layout?.length ?? 0) + name.length
    const number = peer.deltaSent(name, from, upTo, bytes + OVERHEAD_BYTES, now)
    this.#env.counters.deltasSent++
    this.#env.counters.bytesSent += bytes
    if (entry.isDeleted) this.#env.post(peer.node, { type: 'Deletion', number, name, deletedAt })
    else {
      const valueType = type?.typeName ?? ''
      const pieces = this.#sendPieces(peer, number, state)
      const last =
        pieces === 0 ? state : state.subarray(pieces * this.#env.settings.messageBytesMax)
      this.#env.post(peer.node, {
        type: 'Delta',
        number,
        name,
        valueType,
        pieces,
        state: last,
        layout,
      })
    }
  }

  /** Splits an oversized state, sends all but the last piece, and returns the number sent. */
  #sendPieces({ node }: Peer, number: number, state: Uint8Array): number {
    const { messageBytesMax } = this.#env.settings
    // Tolerate a small excess, because encoding stops only after the entry that fills the message.
    if (state.length <= messageBytesMax + OVERHEAD_BYTES) return 0
    const count = Math.ceil(state.length / messageBytesMax) - 1
    for (let i = 0; i < count; i++) {
      const piece = state.subarray(i * messageBytesMax, (i + 1) * messageBytesMax)
      this.#env.post(node, { type: 'Piece', number, state: piece })
    }
    return count
  }

  /** Queues an acknowledgement of message `number`, for `flushAcks` to send. */
  queueAck(to: UniqueAddress, number: number): void {
    const key = to.uid
    const acks = this.#unsentAcks.get(key)
    if (acks === undefined) this.#unsentAcks.set(key, { to, numbers: [number] })
    else acks.numbers.push(number)
  }

  flushAcks(): void {
    if (this.#unsentAcks.size === 0) return
    const acks = this.#unsentAcks
    this.#unsentAcks = new Map()
    for (const { to, numbers } of acks.values()) this.#env.post(to, { type: 'Ack', numbers })
  }

  // ---- refusals and timeouts ----

  refusalReceived(node: string, number: number): SentMessage | undefined {
    const sent = this.#peers.get(node)?.refusalReceived(number)
    const entry = sent?.name === undefined ? undefined : this.#table.find(sent.name)
    // The peer may accept the key later, so the next `queueUnsentChanges` must send its full state.
    if (entry !== undefined) entry.queuedUpTo = 0
    return sent
  }

  /** Marks overdue messages as lost, so that the next `flush` resends their changes. */
  requeueOverdue(now: number): void {
    for (const peer of this.#peers.values()) peer.requeueOverdue(now)
  }
}

/**
 * Describes an oversized delta. Entries are size-limited, so the cause is a set's removals, which are sent together.
 */
function oversizedDeltaText(bytes: number): string {
  return `its removals take ${bytes} bytes, more than the message limit of ${MESSAGE_BYTES_LIMIT}; divide it among several keys`
}

/** Records that the changes after `from` are queued for sending, unless earlier ones are not yet. */
function markQueued(entry: Entry, from: number): void {
  if (entry.queuedUpTo === from) entry.queuedUpTo = entry.changes
}

interface Encoded extends Changes {
  readonly from: number
}

const OVERHEAD_BYTES = 24
/**
 * The largest backlog, in keys, at which this node starts anti-entropy with a peer. Beyond it, comparisons mostly find
 * queued changes.
 */
const A_LITTLE = 1_000

/**
 * Reassembles deltas that exceed one message, one at a time per sender. Pieces arrive in order, right before their
 * `Delta`. If one is lost, the whole delta is resent.
 */
export class DeltaAssembler {
  readonly #bytesMax: number
  readonly #piecesByNode = new Map<
    string,
    { readonly number: number; parts: Uint8Array[]; bytes: number }
  >()

  /** Deltas whose pieces exceed `bytesMax` are discarded. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  addPiece(node: string, number: number, state: Uint8Array): void {
    let whole = this.#piecesByNode.get(node)
    if (whole?.number !== number) {
      whole = { number, parts: [], bytes: 0 }
      this.#piecesByNode.set(node, whole)
    }
    whole.bytes += state.length
    if (whole.bytes <= this.#bytesMax) whole.parts.push(state)
  }

  /** Returns the reassembled state, or undefined unless exactly `count` pieces preceded `last`. */
  assemble(node: string, number: number, count: number, last: Uint8Array): Uint8Array | undefined {
    if (count === 0) return last
    const whole = this.#piecesByNode.get(node)
    this.#piecesByNode.delete(node)
    if (whole?.number !== number || whole.parts.length !== count) return undefined
    const state = new Uint8Array(whole.bytes + last.length)
    let end = 0
    for (const part of [...whole.parts, last]) {
      state.set(part, end)
      end += part.length
    }
    return state
  }

  nodeRemoved(node: string): void {
    this.#piecesByNode.delete(node)
  }
}
