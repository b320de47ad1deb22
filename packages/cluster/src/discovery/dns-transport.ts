import { Resolver } from 'node:dns/promises'
import { readFile } from 'node:fs/promises'
import { clusterError } from '../errors.ts'
import { formatAddress } from '../node-address.ts'
import type { Discovery } from './discovery.ts'
import { withIpv6 } from './dual-stack.ts'
import { searchList } from './search-list.ts'

/** The DNS queries that {@link dnsDiscovery} makes. */
export interface NameServers {
  /** IPv4 addresses (A records). */
  resolve4(name: string): Promise<readonly string[]>
  /** IPv6 addresses (AAAA records). */
  resolve6(name: string): Promise<readonly string[]>
  /** Services (SRV records). */
  resolveSrv(name: string): Promise<readonly { readonly name: string; readonly port: number }[]>
}

/** Options of {@link dnsDiscovery}. */
export interface DnsDiscoveryOptions {
  /** A DNS name with one address per node, such as a headless service. Without `port`, an SRV name. */
  readonly name: string
  /** The port of all nodes. If absent, SRV records provide each node's host and port. */
  readonly port?: number
  /**
   * The IP version of the addresses that nodes advertise. Default: 4, or 6 if the name has no A records. Only
   * one is returned, because a dual-stack node would otherwise count as two seeds. By default a node that
   * advertises IPv6 also joins through the AAAA records, but it needs `family: 6` to form a new cluster.
   */
  readonly family?: 4 | 6
  /** The resolver. Default: this machine's name servers, with 3 s for each. */
  readonly servers?: NameServers
}

/**
 * Finds nodes by DNS. Each node's `advertisedHost` must match the result: its IP address with `port`, otherwise its
 * name in the SRV records. A nonexistent name means that no node is running yet. The machine's search domains apply
 * unless the name ends with a dot.
 */
export function dnsDiscovery(options: DnsDiscoveryOptions): Discovery {
  const { name, port, family, servers = new Resolver({ timeout: 3_000, tries: 1 }) } = options
  if (family !== undefined && family !== 4 && family !== 6) {
    throw clusterError('INVALID_SETTING', `family must be 4 or 6, got ${JSON.stringify(family)}`)
  }
  const resolve = async (fullName: string): Promise<readonly string[]> => {
    if (port === undefined) {
      const services = await emptyIfNotFound(servers.resolveSrv(fullName))
      return services.map((each) => formatAddress(each.name, each.port))
    }
    const addressesOf = async (hosts: Promise<readonly string[]>): Promise<readonly string[]> =>
      (await emptyIfNotFound(hosts)).map((host) => formatAddress(host, port))
    const lookupIpv6 = (): Promise<readonly string[]> => addressesOf(servers.resolve6(fullName))
    if (family === 6) return lookupIpv6()
    const found = await addressesOf(servers.resolve4(fullName))
    if (family === 4) return found
    if (found.length === 0) return lookupIpv6()
    return withIpv6(found, { subject: `the AAAA records of ${fullName}`, lookup: lookupIpv6 })
  }
  return {
    subject: `the DNS name ${name}${port === undefined ? ' (SRV)' : ''}`,
    lookup: async () => {
      // resolv.conf does not apply to custom servers, and Windows has none.
      const file =
        options.servers === undefined
          ? await readFile('/etc/resolv.conf', 'utf8').catch(() => '')
          : ''
      let failure: unknown
      for (const fullName of searchList(name, file, process.env)) {
        try {
          const found = await resolve(fullName)
          if (found.length > 0) return found
        } catch (error) {
          // A server often fails for a domain that is not its own.
          const { code } = error as NodeJS.ErrnoException
          if (code !== 'ESERVFAIL' && code !== 'EREFUSED') throw error
          failure ??= error
        }
      }
      if (failure !== undefined) throw failure
      return []
    },
  }
}

async function emptyIfNotFound<T>(answer: Promise<readonly T[]>): Promise<readonly T[]> {
  try {
    return await answer
  } catch (error) {
    if (NOT_FOUND_CODES.includes((error as { readonly code?: string }).code ?? '')) return []
    throw error
  }
}

/** DNS error codes for missing records. */
const NOT_FOUND_CODES: readonly string[] = ['ENOTFOUND', 'ENODATA']
