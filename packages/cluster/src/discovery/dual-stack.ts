import type { Discovery } from './discovery.ts'

/** Discovered addresses. The app passes them from `bootstrapSeeds` to `Cluster.start`, and sees a plain array. */
export interface Addresses extends ReadonlyArray<string> {
  /**
   * For IPv4 addresses, the lookup of the same nodes' IPv6 addresses. These are kept out of the list, where one node
   * would count as two contact points and two seeds. Only `Cluster.start` knows whether the node advertises an IPv6
   * address, and so needs them.
   */
  readonly ipv6?: Discovery | undefined
}

/** Copies `addresses`, and adds `ipv6` as a field that is not enumerable. */
export function withIpv6(addresses: readonly string[], ipv6: Discovery | undefined): Addresses {
  return Object.defineProperty([...addresses], 'ipv6', { value: ipv6 })
}
