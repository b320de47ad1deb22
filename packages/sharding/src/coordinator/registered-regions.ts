import type { UniqueAddress } from '@troupe/cluster'
import { compareText, nodeKey } from '@troupe/cluster/spi'
import type { ShardHost } from '../allocation/shard-allocation.ts'
import type { Registration, ShardHome } from '../messages.ts'
import type { ShardId } from '../shard-id.ts'

/** The coordinator's view of the members that may host shards, by node key. */
export interface HostsView {
  /** The members that are Up, or preparing for a full cluster shutdown. */
  readonly up: ReadonlySet<string>
  /** The application version of each reachable member in `up`. Only these get new shards. */
  readonly reachable: ReadonlyMap<string, string>
  /** Whether all members are Up and reachable, with all hosts on one version, which allows rebalancing. */
  readonly isSettled: boolean
  /** Whether more nodes are expected soon. */
  readonly isForming?: boolean
}

interface Region {
  readonly node: UniqueAddress
  /** False if the region currently accepts no shards, and only routes. */
  readonly isHosting: boolean
  isLeaving: boolean
}

/** The regions that have registered with a coordinator, and which of them may get shards. */
export class RegisteredRegions {
  readonly #regions = new Map<string, Region>()
  #hosts: HostsView = { up: new Set(), reachable: new Map(), isSettled: false }

  get nodes(): readonly UniqueAddress[] {
    return [...this.#regions.values()].map(({ node }) => node)
  }

  get hostCount(): number {
    return [...this.#regions.values()].filter(({ isHosting }) => isHosting).length
  }

  get leavingNodes(): readonly UniqueAddress[] {
    return [...this.#regions.values()].filter(({ isLeaving }) => isLeaving).map(({ node }) => node)
  }

  /** Whether membership is stable enough for rebalancing. */
  get isMembershipStable(): boolean {
    return this.#hosts.isSettled
  }

  /** Whether all possible hosts have registered. */
  get haveAllRegistered(): boolean {
    return [...this.#hosts.up].every((key) => this.#regions.has(key))
  }

  /** Whether more regions are expected to register soon. */
  get expectsMore(): boolean {
    return this.#hosts.isForming === true || !this.haveAllRegistered
  }

  /** The keys of the reachable members that could host, but take no shards yet. */
  get standbyKeys(): readonly string[] {
    return [...this.#hosts.reachable.keys()].filter((key) => {
      const region = this.#regions.get(key)
      return region?.isHosting === false && !region.isLeaving
    })
  }

  has(node: UniqueAddress): boolean {
    return this.#regions.has(nodeKey(node))
  }

  isLeaving(node: UniqueAddress): boolean {
    return this.#regions.get(nodeKey(node))?.isLeaving === true
  }

  /** Registers or updates a region. Once set, `isLeaving` is never cleared. */
  add(node: UniqueAddress, region: Pick<Registration, 'isHosting' | 'isLeaving'>): void {
    const isLeaving = region.isLeaving || this.isLeaving(node)
    this.#regions.set(nodeKey(node), { node, isHosting: region.isHosting, isLeaving })
  }

  markLeaving(node: UniqueAddress): void {
    const region = this.#regions.get(nodeKey(node))
    if (region !== undefined) region.isLeaving = true
  }

  remove(node: UniqueAddress): void {
    this.#regions.delete(nodeKey(node))
  }

  onHostsChanged(hosts: HostsView): void {
    this.#hosts = hosts
  }

  /** Returns the nodes that may get shards, sorted by key, each with its allocated shards. */
  eligibleHosts(homes: Iterable<readonly [ShardId, ShardHome | undefined]>): readonly ShardHost[] {
    const hosts = new Map<string, ShardHost & { readonly shards: ShardId[] }>()
    for (const key of [...this.#regions.keys()].sort(compareText)) {
      const region = this.#regions.get(key)
      const appVersion = this.#hosts.reachable.get(key)
      if (region?.isHosting !== true || region.isLeaving || appVersion === undefined) continue
      hosts.set(key, { node: region.node, appVersion, shards: [] })
    }
    for (const [shard, home] of homes) {
      if (home !== undefined) hosts.get(nodeKey(home.node))?.shards.push(shard)
    }
    return [...hosts.values()]
  }
}
