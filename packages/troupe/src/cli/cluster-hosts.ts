import { isIPv4, isIPv6 } from 'node:net'
import type { NetworkInterfaceInfo } from 'node:os'
import { TroupeError } from '../errors.ts'

type Address = Pick<NetworkInterfaceInfo, 'address' | 'internal'>

export function clusterHosts(
  flags: {
    readonly clusterHost?: string | undefined
    readonly advertisedHost?: string | undefined
  },
  isProtected: boolean,
  addresses: readonly Address[],
): { readonly host: string; readonly advertisedHost: string | undefined } {
  const { advertisedHost } = flags
  const host = flags.clusterHost || (isProtected ? undefined : '127.0.0.1')
  if (!isProtected && !/^(localhost|::1|127(\.\d+){3})$/.test(host ?? '')) {
    throw new TroupeError(
      'INVALID_SETTING',
      `--cluster-host ${host} lets other machines join the cluster; set --secret or the TLS flags, or use a loopback address`,
    )
  }
  if (host !== undefined && host !== '0.0.0.0' && host !== '::') return { host, advertisedHost }
  const own = ownAddress(
    host === '0.0.0.0' ? addresses.filter((each) => !isIPv6(each.address)) : addresses,
  )
  const advertised = advertisedHost ?? own
  // If this machine's own address is IPv6, assume that an advertised hostname resolves to IPv6.
  const needsIPv6 = isIPv6(advertised) || (isIPv6(own) && !isIPv4(advertised))
  return { host: host ?? (needsIPv6 ? '::' : '0.0.0.0'), advertisedHost: advertised }
}

/**
 * Picks this machine's address, preferring IPv4. Skips link-local IPv6 addresses, which need an interface suffix. A
 * link-local IPv4 address comes last, because even hosts on IPv6-only networks often have one.
 */
function ownAddress(addresses: readonly Address[]): string {
  const external = addresses.filter(({ internal }) => !internal).map(({ address }) => address)
  const routable = external.filter((address) => !/^(169\.254\.|fe[89ab].:)/i.test(address))
  return routable.find(isIPv4) ?? routable[0] ?? external.find(isIPv4) ?? '127.0.0.1'
}
