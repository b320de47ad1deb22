import { expect, it } from 'vitest'
import { clusterHosts } from './cluster-hosts.ts'

const machine = (...external: string[]) => [
  { address: '127.0.0.1', internal: true },
  ...external.map((address) => ({ address, internal: false })),
]
const DUAL = machine('fe80::1', 'fd00::7', '10.0.0.7')
const IPV6 = machine('169.254.0.2', 'fe80::1', 'fd00::7')

it.each([
  [{}, DUAL, '0.0.0.0', '10.0.0.7'],
  [{}, IPV6, '::', 'fd00::7'],
  [{}, machine('fe80::1'), '0.0.0.0', '127.0.0.1'],
  [{ clusterHost: '' }, DUAL, '0.0.0.0', '10.0.0.7'],
  [{ advertisedHost: 'fd00::7' }, DUAL, '::', 'fd00::7'],
  [{ advertisedHost: 'web-0' }, DUAL, '0.0.0.0', 'web-0'],
  [{ advertisedHost: 'web-0' }, IPV6, '::', 'web-0'],
  [{ clusterHost: '10.1.0.7' }, DUAL, '10.1.0.7', undefined],
  [{ clusterHost: '10.1.0.7', advertisedHost: 'web-0' }, DUAL, '10.1.0.7', 'web-0'],
  [{ clusterHost: '::' }, DUAL, '::', '10.0.0.7'],
  [{ clusterHost: '0.0.0.0' }, IPV6, '0.0.0.0', '169.254.0.2'],
])(
  'clusterHosts chooses the bind address and the advertised host for the flags %j (case %#)',
  (flags, addresses, host, advertisedHost) => {
    expect(clusterHosts(flags, true, addresses)).toEqual({ host, advertisedHost })
  },
)

it('clusterHosts allows only loopback addresses when the cluster has neither a secret nor TLS', () => {
  expect(clusterHosts({}, false, DUAL).host).toBe('127.0.0.1')
  expect(clusterHosts({ clusterHost: '::1' }, false, DUAL).host).toBe('::1')
  for (const clusterHost of ['10.0.0.7', '0.0.0.0', '::'])
    expect(() => clusterHosts({ clusterHost }, false, DUAL)).toThrow('set --secret')
})
