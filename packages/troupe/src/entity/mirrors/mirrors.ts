import {
  checkKnownOptions,
  type Figure,
  MetricSources,
  runOutsideAsyncContext,
} from '@troupe/actor/spi'
import type { Cluster } from '@troupe/cluster'
import { NodeStart } from '@troupe/cluster/spi'
import { VersionedMap } from '@troupe/crdt/spi'
import { replicatorOf, timedDataOf } from '@troupe/replicator/spi'
import type { Definition } from '../../api/entity.ts'
import { type AnyMirror, type MirrorSyncOptions, nameOfMirror } from '../../api/mirror.ts'
import { TroupeError } from '../../errors.ts'
import { Copier, type CopierEnvironment } from './copier.ts'
import { becomeKeeper, hasWholeMap, keepersOf } from './keepers.ts'
import { MirrorReplica } from './mirror-replica.ts'

interface MirrorsEnvironment extends CopierEnvironment {
  readonly cluster: Cluster
  readonly caller: { ref(type: string, id: string): unknown }
}

/**
 * Keeps the app's mirrors equal to the store.
 *
 * An entity's owner publishes its changes. Scans find the rest. A starting node scans before its app runs, unless its
 * peers have sent it the whole map. After that, the keeper that joined last scans for the cluster, because it runs the
 * release that was deployed last.
 */
export class Mirrors {
  readonly #environment: MirrorsEnvironment
  readonly #copiers = new Map<Definition, Copier>()
  #starting: Promise<void> | undefined
  #isFilled = false

  /** `heapBytes` is the node's heap limit. */
  constructor(
    environment: MirrorsEnvironment,
    definitions: Iterable<Definition>,
    heapBytes: number,
  ) {
    this.#environment = environment
    const memory = { bytesMax: heapBytes / 4, replicas: [] as MirrorReplica[], reservedBytes: 0 }
    for (const definition of definitions) {
      const own = definition.mirrors.map(
        (each) => new MirrorReplica(each, environment.data, memory),
      )
      if (own.length === 0) continue
      const copier = new Copier(environment, definition, own, memory)
      this.#copiers.set(definition, copier)
      memory.replicas.push(...own)
      for (const replica of own) {
        MetricSources.get(environment.system).add({
          counts: () => ({ copier, replica, now: environment.timers.elapsed() }),
          figures: FIGURES,
          labels: { type: definition.name, mirror: replica.name },
        })
      }
    }
    if (this.#copiers.size === 0) return
    // A dependency's factory runs before the node calls `start`. That call reports a failure.
    replicatorOf(environment.data).startup.requestMirrors = () => {
      this.start().catch(() => {})
      return this.#isFilled
    }
  }

  get copiers(): ReadonlyMap<Definition, Copier> {
    return this.#copiers
  }

  /**
   * Resolves when the maps are whole or overfull, or the node stops. Call it after the initial sync, any number of times.
   * Rejects like `Copier.scan`.
   */
  start(): Promise<void> {
    return (this.#starting ??= runOutsideAsyncContext(() => this.#fill()))
  }

  async #fill(): Promise<void> {
    const { cluster, data, system, timers } = this.#environment
    // The keepers are among the services. Each caller has its own timeout.
    while (NodeStart.get(system).lacksServices && !timers.isStopped)
      await timers.sleep(SERVICES_POLL_MS)
    for (const copier of this.#copiers.values()) {
      const names = copier.replicas.map(({ key }) => key.name)
      const areWhole = await Promise.all(names.map((name) => hasWholeMap(cluster, name)))
      this.observeMembers()
      copier.schedule.request(timers.elapsed())
      // This node may have a larger heap, or a function that returns less.
      if (areWhole.includes(false) || copier.replicas.some((each) => each.isOverfull))
        await this.#scan(copier, true)
      if (copier.isOver) return
      for (const name of names) becomeKeeper(cluster, name)
    }
    this.#isFilled = true
    replicatorOf(data).parts.env.requestFlush()
  }

  /** Starts the background work, once the node serves. */
  open(): void {
    for (const copier of this.#copiers.values()) void this.#poll(copier)
    const declared = new Set(
      this.#copiers.keys().flatMap(({ mirrors }) => mirrors.map(({ name }) => name)),
    )
    for (const { name, type } of replicatorOf(this.#environment.data).table.entries)
      if (type === VersionedMap && !declared.has(name)) void this.#deleteWhenUnused(name)
  }

  observeMembers(): void {
    const { timers } = this.#environment
    for (const { schedule } of this.#copiers.values())
      schedule.observe(this.#memberIds, timers.elapsed())
  }

  /** Implements `Mirror.sync`. `caller` is the entity whose `self` was passed. */
  async sync(
    mirror: AnyMirror,
    id: string,
    options: MirrorSyncOptions,
    caller?: { readonly definition: Definition; readonly id: string },
  ): Promise<boolean> {
    checkKnownOptions(options, { consistency: true }, TroupeError)
    const [copier, replica] = this.#find(mirror)
    // Throws for an invalid id.
    this.#environment.caller.ref(copier.definition.name, id)
    if (caller?.definition === copier.definition && caller.id === id)
      throw new TroupeError(
        'INVALID_SETTING',
        `an entity cannot sync its own entry in ${replica.name}, because its changes are stored only after it returns. Call sync after the call, or in a task`,
      )
    await copier.copyNow(replica, id)
    // An id that neither the store nor the map has leaves nothing to confirm.
    if (replica.map?.versionOf(id) === undefined) return true
    const data = caller ? timedDataOf(this.#environment.data) : this.#environment.data
    const reply = await data.update(replica.key, (map) => map.resend(id), options)
    return reply.type === 'UpdateSuccess'
  }

  #find(mirror: AnyMirror): readonly [Copier, MirrorReplica] {
    for (const copier of this.#copiers.values()) {
      const replica = copier.replicas.find(({ key }) => key.name === mirror.name)
      if (replica !== undefined) return [copier, replica]
    }
    const message = `no entity type on this node lists the mirror ${nameOfMirror(mirror)}; add it to mirrors in entity()`
    throw new TroupeError('UNKNOWN_ENTITY', message)
  }

  get #memberIds(): ReadonlySet<string> {
    return new Set(this.#environment.cluster.state.members.map(({ node }) => node.uid))
  }

  async #poll(copier: Copier): Promise<void> {
    const { timers } = this.#environment
    for (; !copier.isOver; await timers.idle(POLL_MS)) {
      this.observeMembers()
      if (copier.schedule.next(timers.elapsed()) !== undefined) await this.#scan(copier, false)
    }
  }

  async #scan(copier: Copier, isStarting: boolean): Promise<void> {
    const { timers } = this.#environment
    const { schedule } = copier
    const isOwn = schedule.next(timers.elapsed()) === 'ThisNode'
    schedule.started(timers.elapsed())
    if (isOwn || (await this.#isScanner(copier))) await copier.scan(isStarting)
    schedule.ended(timers.elapsed())
  }

  async #isScanner({ replicas }: Copier): Promise<boolean> {
    const { cluster } = this.#environment
    for (const { key } of replicas) {
      const [youngest] = await keepersOf(cluster, key.name).catch(() => [])
      if (youngest === undefined || youngest.node.uid === cluster.self.uid) return true
    }
    return false
  }

  /** Deletes the map of a mirror that this app does not declare, once no member does. Else each deploy would pass it on. */
  async #deleteWhenUnused(name: string): Promise<void> {
    const { cluster, data, timers } = this.#environment
    for (let before = this.#memberIds; ; before = this.#memberIds) {
      await timers.idle(UNUSED_MS)
      if (timers.isStopped || replicatorOf(data).table.find(name)?.value === undefined) return
      const isKept = await keepersOf(cluster, name).then(
        ({ length }) => length > 0,
        () => true,
      )
      // A member that has joined since may declare the mirror, and still be scanning.
      if (!isKept && this.#memberIds.isSubsetOf(before))
        return void data.delete({ name, type: VersionedMap })
    }
  }
}

const FIGURES: readonly Figure<{ copier: Copier; replica: MirrorReplica; now: number }>[] = [
  [
    'app_mirror_entries',
    "Entries in this node's replica.",
    ({ replica }) => replica.map?.size ?? 0,
  ],
  [
    'app_mirror_bytes',
    "Estimated memory of this node's replica, with its removed entries.",
    ({ replica }) => replica.map?.heapBytes ?? 0,
  ],
  [
    'app_mirror_overfull',
    '1 while the mirror lacks entries for want of room, so that reading it fails.',
    ({ replica }) => Number(replica.isOverfull),
  ],
  [
    'app_mirror_lag_seconds',
    'Age of the oldest change that this node has yet to copy from the store, or to scan for.',
    ({ copier, now }) => (now - (copier.behindSince ?? now)) / 1000,
  ],
  ['app_mirror_scans_total', 'Scans that this node has finished.', ({ copier }) => copier.scans],
  [
    'app_mirror_scan_seconds',
    "Duration of this node's last scan.",
    ({ copier }) => copier.scanMs / 1000,
  ],
  [
    'app_mirror_failures_total',
    'Times that the entry of a stored state could not be computed or added.',
    ({ replica }) => replica.failures,
  ],
]

const POLL_MS = 1_000
const SERVICES_POLL_MS = 5
const UNUSED_MS = 600_000
