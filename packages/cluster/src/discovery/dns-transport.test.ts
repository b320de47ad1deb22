import { createSocket } from 'node:dgram'
import { Resolver } from 'node:dns/promises'
import { once } from 'node:events'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { dnsDiscovery } from './dns-transport.ts'
import { searchList } from './search-list.ts'

const V4 = Buffer.of(127, 0, 0, 1)
const V6 = Buffer.from('1'.padStart(32, '0'), 'hex')
const TYPES: Record<number, string> = { 1: 'A', 28: 'AAAA', 33: 'SRV' }
afterEach(() => vi.unstubAllEnvs())

/** A name server on loopback, with one record for each type and name. */
async function serving(zone: Record<string, Buffer | 'SERVFAIL'>) {
  const socket = createSocket('udp4', (query, from) => {
    const end = query.indexOf(0, 12)
    const name = query.toString('latin1', 13, end).replaceAll(/\W/g, '.')
    const data = zone[`${TYPES[query.readUInt16BE(end + 1)]} ${name}`]
    const head = Buffer.from(query.subarray(0, end + 5)).fill(0, 6, 12)
    head.writeUInt16BE(data === undefined ? 0x8183 : data === 'SERVFAIL' ? 0x8182 : 0x8180, 2)
    const answer =
      typeof data === 'object'
        ? [head.subarray(12), Buffer.of(0, 0, 0, 0, 0, data.length), data]
        : []
    head[7] = Math.sign(answer.length)
    socket.send([head, ...answer], from.port, from.address)
  })
  onTestFinished(() => void socket.close())
  await once(socket.bind(0, '127.0.0.1'), 'listening')
  const servers = new Resolver()
  servers.setServers([`127.0.0.1:${socket.address().port}`])
  return servers
}

it.each([
  ['the IPv4 address of a dual-stack node', { 'A shop': V4, 'AAAA shop': V6 }, {}, '127.0.0.1:1'],
  [
    'the IPv6 address of a dual-stack node if family is 6',
    { 'A shop': V4, 'AAAA shop': V6 },
    { family: 6 },
    '[::1]:1',
  ],
  ['the address of an IPv6-only node', { 'AAAA shop': V6 }, {}, '[::1]:1'],
  [
    'the IPv4 address when AAAA queries fail',
    { 'A shop': V4, 'AAAA shop': 'SERVFAIL' },
    {},
    '127.0.0.1:1',
  ],
] as const)(
  'DNS discovery returns one address per node, from A or AAAA records: %s',
  async (_, zone, options, address) => {
    const servers = await serving(zone)

    expect(await dnsDiscovery({ name: 'shop', port: 1, servers, ...options }).lookup()).toEqual([
      address,
    ])
  },
)

it('DNS discovery tries the search domains for address and SRV records', async () => {
  vi.stubEnv('LOCALDOMAIN', 'none.test broken.test prod.test')
  const servers = await serving({
    'A shop.broken.test': 'SERVFAIL',
    'A shop.prod.test': V4,
    'SRV _t._tcp.shop.prod.test': Buffer.of(0, 0, 0, 0, 0, 7, 1, 0x6e, 0),
  })

  expect(await dnsDiscovery({ name: 'shop', port: 1, servers }).lookup()).toEqual(['127.0.0.1:1'])
  expect(await dnsDiscovery({ name: '_t._tcp.shop', servers }).lookup()).toEqual(['n:7'])
  expect(await dnsDiscovery({ name: 'shop.', port: 1, servers }).lookup()).toEqual([])
})

it('searchList expands a host name with the search domains of resolv.conf, in the order that the ndots option requires', () => {
  const file = 'domain old.test\nsearch a.test . b.test # comment\noptions timeout:1 ndots:2\n'

  expect(searchList('x.y', file, {})).toEqual(['x.y.a.test', 'x.y.b.test', 'x.y'])
  expect(searchList('x.y.z', file, {})).toEqual(['x.y.z', 'x.y.z.a.test', 'x.y.z.b.test'])
  expect(searchList('x.y', file, { RES_OPTIONS: 'ndots:1' })[0]).toBe('x.y')
})
