import type { Discovery } from './discovery.ts'

/**
 * For a list of IPv4 addresses, the lookup of the same nodes' IPv6 addresses. These are kept out of the
 * list, where one node would count as two contact points and two seeds. Only `Cluster.start` knows whether
 * the node advertises an IPv6 address, and so needs them.
 */
export const ipv6Lookups: WeakMap<readonly string[], Discovery> = new WeakMap()
