import {
  type ActorCell,
  actorName,
  ActorTimer,
  topLevelNameOf,
  mailboxSize,
  type SystemCore,
} from '@troupe/actor/spi'
import type { PersistenceStore } from '@troupe/persistence'
import { isRuntimeKey, MIRROR_PREFIX, replicatorOf, tombstoneCountOf } from '@troupe/replicator/spi'
import { TroupeError } from '../errors.ts'
import type { RunningNode } from '../node/running-node.ts'
import { withMethods } from '../store/open-store.ts'

/** Measured amounts by name, such as `replicated keys rate:*`. */
export type Figures = ReadonlyMap<string, number>

type Add = (name: string, amount?: number) => void

export class Footprint {
  /** The ids of loaded or written records that may still exist. The store cannot list records that have no state. */
  readonly #ids = new Set<string>()
  /**
   * The ids for which a load has created a record, to fence earlier writers. Such a record exists even without data.
   */
  readonly #claimed = new Set<string>()
  #store: PersistenceStore | undefined

  watch(store: PersistenceStore): PersistenceStore {
    this.#store = store
    return withMethods(store, {
      load: (id, epoch, fence) => {
        if (epoch > 0 && (fence?.claimsId ?? true)) this.#claimed.add(id)
        this.#ids.add(id)
        return store.load(id, epoch, fence)
      },
      write: (write) => {
        if (write.removes === true) this.#claimed.delete(write.id)
        this.#ids.add(write.id)
        return store.write(write)
      },
    })
  }

  /** Measures resource use. Replicated data is counted on one node, and the rest is summed. */
  async measure(nodes: readonly RunningNode[]): Promise<Figures> {
    const figures = new Map<string, number>()
    const add: Add = (name, amount = 1) => {
      if (amount > 0) figures.set(name, (figures.get(name) ?? 0) + amount)
    }
    if (nodes[0] === undefined)
      throw new TroupeError(
        'NODE_STOPPED',
        'all nodes are down at the end of a day; restart them in the round that stops them',
      )
    countReplicated(nodes[0], add)
    for (const node of nodes) countRunning(node, add)
    for (const id of this.#ids) await this.#countStored(this.#store as PersistenceStore, id, add)
    return new Map([...figures].toSorted(([a], [b]) => (a < b ? -1 : 1)))
  }

  async #countStored(store: PersistenceStore, id: string, add: Add): Promise<void> {
    const peeked = await store.peek?.(id)
    if (peeked?.revision === 0 && !this.#claimed.has(id)) return void this.#ids.delete(id)
    const group = patternOf(id)
    const events = await store.events(id, 0, ALL.limit)
    const rows = (await store.rows?.range(id, ALL)) ?? []
    const isEmpty = peeked !== undefined && peeked.state === undefined && events.length === 0
    add(`stored ${isEmpty ? 'empty ' : ''}records ${group}`)
    add(`stored state bytes ${group}`, peeked?.state?.bytes.length ?? 0)
    add(`stored events ${group}`, events.length)
    add(`stored rows ${group}`, rows.length)
    for (const { bytes } of rows) add(`stored row bytes ${group}`, bytes.length)
  }
}

function countReplicated({ data }: RunningNode, add: Add): void {
  const { table } = replicatorOf(data)
  for (const { name, value } of table.entries) {
    // Skip Troupe's own keys: shard allocations are bounded, and remembered entities are already counted as running
    // actors.
    if (isRuntimeKey(name)) continue
    const group = name.startsWith(MIRROR_PREFIX) ? name : patternOf(name)
    add(`replicated keys ${group}`)
    if (value === undefined) continue
    add(`replicated entries ${group}`, 'size' in value ? Number(value.size) : 0)
    add(`replicated tombstones ${group}`, tombstoneCountOf(value))
    add(`replicated bytes ${group}`, table.encodeForMeasuring(name).length)
  }
}

function countRunning({ system, hub, data }: RunningNode, add: Add): void {
  add('subscriptions to entities', hub.subscriptions)
  for (const name of replicatorOf(data).subscriptions.names())
    add(`subscriptions to replicated keys ${patternOf(name)}`)
  for (const task of system.platform.timers.running()) {
    const group = task instanceof ActorTimer ? groupOf(task.cell) : 'the nodes'
    if (group !== undefined) add(`timers of ${group}`)
  }
  const cells = [...((system as unknown as SystemCore).systemGuardian.parent?.children ?? [])]
  for (const cell of cells as ActorCell[]) {
    for (const child of cell.children) cells.push(child)
    const group = groupOf(cell)
    if (group === undefined) continue
    add(`running actors ${group}`)
    add(`waiting messages of ${group}`, mailboxSize(cell) + (cell.extras?.stash?.size ?? 0))
    add(`subscriptions to the topic ${group}`, cell.extras?.traits?.countSubscribers?.() ?? 0)
    add(`watches of ${group}`, cell.extras?.watching?.size ?? 0)
    add(`watchers of ${group}`, cell.extras?.watchers?.size ?? 0)
    add(`message adapters of ${group}`, cell.extras?.adapters?.size ?? 0)
  }
}

/** Returns the name pattern under which an actor is counted, or undefined for runtime actors. */
function groupOf(cell: ActorCell): string | undefined {
  const name = actorName(cell)
  if (name === undefined || name === 'user') return undefined
  return name.includes('/') ? `${topLevelNameOf(name)}/*` : patternOf(name)
}

/** Generalizes a name: `rate:ann` to `rate:*`, `v12` to `v*`, and `3f9a` to `*`. */
function patternOf(name: string): string {
  const [, prefix] =
    /^([^|]+\||[^-:/_.\d]+[-:/_.])./s.exec(name) ?? /^(\D+)\d+(?:\W|$)/.exec(name) ?? []
  if (prefix !== undefined) return `${prefix}*`
  return /\d/.test(name) ? '*' : name
}

const ALL = { from: '', to: '\u{10ffff}', limit: 1e9, bytesMax: 1e12 }
