import type { UniqueAddress } from '@troupe/cluster'
import { nodeKey } from '@troupe/cluster/spi'
import { leastShards } from '../allocation/least-shards.ts'
import { Coordinator } from './coordinator.ts'
import type { HostsView } from './registered-regions.ts'
import type { CoordinatorEffect, ShardHome } from '../messages.ts'
import type { StoredHome } from './stored-homes.ts'

export const a: UniqueAddress = { address: 'a:1', uid: 'A' }
export const b: UniqueAddress = { address: 'b:1', uid: 'B' }
export const c: UniqueAddress = { address: 'c:1', uid: 'C' }
export const proxy: UniqueAddress = { address: 'p:1', uid: 'P' }

const settings = { shards: 10, hostsMin: 1, movesMax: 10, handOffTimeoutMs: 5_000 }
export const OPENS_AT = 3_000

export function hostsOf(
  nodes: readonly UniqueAddress[],
  options: { readonly unreachable?: readonly UniqueAddress[] } = {},
): HostsView {
  const up = nodes.map(nodeKey)
  const out = (options.unreachable ?? []).map(nodeKey)
  return {
    up: new Set(up),
    reachable: new Map(up.filter((key) => !out.includes(key)).map((key) => [key, '1.0.0'])),
    isSettled: out.length === 0,
  }
}

/**
 * Drives a coordinator, and records its effects as text, such as `B HostShard 3`. Writes are acknowledged at once,
 * unless `holdsWrites` is set.
 */
export class Script {
  readonly coordinator: Coordinator
  readonly stored: { shard: number; home: ShardHome | undefined; epoch: number }[] = []
  holdsWrites = false
  #said: string[] = []

  constructor(
    options: {
      readonly stored?: ReadonlyMap<number, StoredHome>
      readonly term?: number
      readonly hostsMin?: number
      readonly hostsAll?: boolean
    } = {},
  ) {
    this.coordinator = new Coordinator(
      options.stored ?? new Map(),
      { ...settings, hostsMin: options.hostsMin ?? 1 },
      {
        term: options.term ?? 1,
        opensAt: OPENS_AT,
        allocation: leastShards(),
        hostsAll: options.hostsAll ?? false,
      },
    )
  }

  do(effects: readonly CoordinatorEffect[], now = 0): this {
    for (const effect of effects) {
      if (effect.type === 'Persist') {
        const { shard, home, epoch } = effect
        this.stored.push({ shard, home, epoch })
        this.#said.push(`store ${shard} ${home?.node.uid ?? 'nowhere'}`)
        if (!this.holdsWrites) this.do(this.coordinator.onHomeStored(shard, home, now), now)
      } else if (effect.type === 'Log') this.#said.push(`log ${effect.phrase}`)
      else this.#said.push(`${effect.to.uid} ${wordsOf(effect.message)}`)
    }
    return this
  }

  /** Acknowledges the last write that was held back. */
  written(now = 0): this {
    const last = this.stored.at(-1)
    if (last === undefined) throw new Error('nothing was written')
    return this.do(this.coordinator.onHomeStored(last.shard, last.home, now), now)
  }

  registered(
    node: UniqueAddress,
    options: {
      hosted?: [number, number][]
      isHosting?: boolean
      isLeaving?: boolean
      now?: number
    } = {},
  ): this {
    const { hosted = [], isHosting = true, isLeaving = false, now = 0 } = options
    const registration = { shards: 10, hosted: new Map(hosted), isHosting, isLeaving, term: 0 }
    return this.do(this.coordinator.onRegister(node, registration, now), now)
  }

  /** Reports that the shard's owner has received the last message from `node`. */
  drained(node: UniqueAddress, shard: number): this {
    return this.do(this.coordinator.onDrained(node, shard, this.epochOf(shard)))
  }

  /** The effects recorded since the last access, which clears them. */
  get said(): readonly string[] {
    const said = this.#said
    this.#said = []
    return said
  }

  epochOf(shard: number): number {
    return this.coordinator.homes.get(shard)?.epoch ?? -1
  }
}

function wordsOf(message: (CoordinatorEffect & { type: 'Send' })['message']): string {
  switch (message.type) {
    case 'Home':
      return `Home ${message.shard} ${message.home.node.uid}`
    case 'Homes':
      return `Homes ${[...message.homes].map(([shard, { node }]) => `${shard} ${node.uid}`).join()}`
    case 'HostShard':
    case 'HandOff':
    case 'BeginHandOff':
      return `${message.type} ${message.shard}`
    case 'StoppingShards':
      return `StoppingShards ${message.shards.join()}`
    case 'Coordinating':
    case 'NotYet':
    case 'Refused':
    case 'RegisterAck':
    case 'LeavingAck':
    case 'NobodyTakesOver':
      return message.type
    default:
      return message satisfies never
  }
}

/** Creates a coordinator with these nodes Up and registered. */
export function withNodes(...nodes: readonly UniqueAddress[]): Script {
  const script = new Script()
  script.do(script.coordinator.onHostsChanged(hostsOf(nodes), 0))
  for (const node of nodes) script.registered(node)
  void script.said
  return script
}
