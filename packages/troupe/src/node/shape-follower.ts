import { runOutsideAsyncContext } from '@troupe/actor/spi'
import type { Cluster, Member } from '@troupe/cluster'
import type { PersistenceStore } from '@troupe/persistence'
import type { Definition } from '../api/entity.ts'
import {
  type History,
  HISTORY_FORMAT,
  HISTORY_NAME,
  historyText,
  parseHistory,
  versionsOf,
} from '../shape/history.ts'
import { Layout, type Layouts } from '../shape/layout.ts'
import { loadOwnRecord } from '../store/own-record.ts'
import type { Timers } from '../timers.ts'
import { type Admitted, historyIn, refuseLowerVersion, STORE_MS } from './admit.ts'

interface Node {
  readonly cluster: Cluster
  readonly timers: Timers
  readonly isReady: boolean
  readonly isInSetup: boolean
}

/**
 * Keeps a node's layouts equal to the store's record of shapes, which another release changes before it joins. On the
 * oldest member of its roles, it lets the node's release take effect.
 */
export class ShapeFollower implements Layouts {
  readonly #node: Node
  readonly #store: PersistenceStore
  #admitted: Admitted
  /** The revision of the record from which the layouts come. Replies can overtake each other. */
  #revision = 0
  readonly #layouts = new Map<Definition, Layout>()
  /** The members when the last successful read began. */
  #readFor: readonly Member[] = []
  #reading: Promise<void> | undefined
  /** The members when this node, while serving, last brought the record up to date. */
  #writtenFor: readonly Member[] = []
  #writing: Promise<void> | undefined

  constructor(node: Node, store: PersistenceStore, admitted: Admitted) {
    this.#node = node
    this.#store = store
    this.#admitted = admitted
  }

  of(definition: Definition): Layout {
    return this.#layouts.getOrInsertComputed(
      definition,
      () => new Layout(definition, this.#admitted.history ?? parseHistory(undefined)),
    )
  }

  whenCurrent(): Promise<void> | undefined {
    const { members } = this.#node.cluster.state
    if (members === this.#readFor || this.#admitted.history === undefined) return undefined
    if (members.every(({ node }) => this.#readFor.some((each) => each.node.uid === node.uid)))
      return void (this.#readFor = members)
    this.#reading ??= runOutsideAsyncContext(() => this.#sync(members, () => {})).finally(
      () => (this.#reading = undefined),
    )
    // A read that was already running may be older than the latest member.
    return this.#reading.then(() => this.whenCurrent())
  }

  /** Call this after the join. */
  async refuseLowerVersion(): Promise<void> {
    const { cluster, timers } = this.#node
    if (!this.#hasVersions) return
    await this.whenCurrent()
    const { members, unreachable } = cluster.state
    // A member without an entry does not serve yet, and may be about to be refused too.
    const serving = this.#peersIn(members)
      .filter(({ node }) => !unreachable.some((each) => each.node.uid === node.uid))
      .map(({ node }) => this.#admitted.history?.nodes.get(node.uid) ?? {})
    const checking = refuseLowerVersion(this.#store, this.#admitted, serving, cluster.system.log)
    await timers.within(STORE_MS, checking)
  }

  start(): void {
    if (this.#admitted.history !== undefined) void runOutsideAsyncContext(() => this.#follow())
  }

  /** Records what the current members imply. Resolves with false if the store has failed, which persistence reports. */
  async update(): Promise<boolean> {
    const { cluster, isReady, isInSetup } = this.#node
    const { members } = cluster.state
    const isSame = (member: Member, i: number): boolean =>
      member.node.uid === this.#writtenFor[i]?.node.uid &&
      member.status === this.#writtenFor[i].status
    if (this.#admitted.history === undefined || !isReady || isInSetup) return true
    if (members.length === this.#writtenFor.length && members.every(isSame)) return true
    this.#writing ??= this.#sync(members, (history) => this.#addSelf(history, members))
      .then(() => void (this.#writtenFor = members))
      .finally(() => (this.#writing = undefined))
    return await this.#writing.then(
      () => this.update(),
      () => false,
    )
  }

  async #follow(): Promise<void> {
    const { timers } = this.#node
    // A node opens just before it is ready.
    for (let pauseMs = 10; !timers.isStopped; pauseMs = Math.min(2 * pauseMs, POLL_MS)) {
      await this.update()
      await timers.idle(pauseMs)
    }
  }

  #addSelf(history: History, members: readonly Member[]): void {
    const { release } = this.#admitted
    const { uid } = this.#node.cluster.self
    const self = members.find(({ node }) => node.uid === uid)
    if (
      self?.status === 'Up' &&
      this.#peersIn(members).every((each) => each.upNumber > self.upNumber)
    )
      release.takeEffect(history)
    const versions = release.definitions
      .values()
      .filter(({ name }) => versionsOf(history, name).length > 1)
      .map(({ name, version }) => [name, version] as const)
      .toArray()
    if (versions.length > 0) history.nodes.set(uid, Object.fromEntries(versions))
  }

  /** Reads the record, and stores what `change` does to it. */
  async #sync(members: readonly Member[], change: (history: History) => void): Promise<void> {
    const { timers } = this.#node
    const pass = async (): Promise<void> => {
      const record = await loadOwnRecord(this.#store, HISTORY_NAME, HISTORY_FORMAT)
      const [history, problems] = historyIn(record.text)
      // The next start reports an unreadable record. This node goes on with what it knows.
      if (problems.length > 0 || record.text === undefined) return
      const before = historyText(history)
      change(history)
      const text = historyText(history)
      if (text !== before && !(await record.replace(text))) return await pass()
      if (record.revision < this.#revision) return
      this.#revision = record.revision
      this.#admitted = { ...this.#admitted, history }
      this.#layouts.clear()
    }
    await timers.within(STORE_MS, pass())
    this.#readFor = members
  }

  /** Lists the other members that are up, and have the same roles. */
  #peersIn(members: readonly Member[]): Member[] {
    const { self, settings } = this.#node.cluster
    return members.filter(
      ({ node, status, roles }) =>
        status === 'Up' && node.uid !== self.uid && isSameRoles(roles, settings.roles),
    )
  }

  get #hasVersions(): boolean {
    const { release, history } = this.#admitted
    return (
      history !== undefined &&
      release.definitions.keys().some((type) => versionsOf(history, type).length > 1)
    )
  }
}

export function isSameRoles(a: readonly string[], b: readonly string[]): boolean {
  return new Set(a).symmetricDifference(new Set(b)).size === 0
}

const POLL_MS = 1_000
