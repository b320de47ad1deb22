import { createConnection } from 'node:net'
import { type Link, nodePlatform } from '@troupe/actor'
import { type ClusterSettings } from '@troupe/cluster'
import { webSocketNetwork } from '@troupe/cluster/spi'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { bindOnlyLoopback } from '../support/loopback.ts'
import {
  freePorts,
  type RealNode,
  startCluster,
  startNode,
  until,
  upMembers,
} from '../support/real-nodes.ts'
import { certificateAuthority, type Certified } from '../support/test-certificates.ts'

const authority = certificateAuthority()
const LOCAL = authority.issue(['127.0.0.1', 'localhost'])
const SECRET = 'a secret of sixteen'

describe('a cluster with TLS', () => {
  const nodes: RealNode[] = []
  afterEach(async () => {
    await Promise.all(nodes.splice(0).map((node) => node.system.terminate()))
  })

  it.each([
    ['without a secret', {}],
    ['with a secret', { secret: SECRET }],
  ])('forms from two nodes with certificates (%s)', async (_, settings) => {
    nodes.push(...(await startCluster(2, { tls: LOCAL, ...settings })))

    expect(nodes.map((node) => upMembers(node).length)).toEqual([2, 2])
  })

  it('keeps the private key and the secrets out of settings, logs and the invalid-certificate error', async () => {
    nodes.push(await startNode({ tls: LOCAL, secret: [SECRET, 'another of sixteen'] }))
    const [node] = nodes as [RealNode]
    const failure: unknown = await startNode({ tls: { ...LOCAL, cert: 'no certificate' } }).catch(
      (error: unknown) => error,
    )

    const shown = JSON.stringify([node.cluster.settings, node.logs.records, String(failure)])

    expect(String(failure)).toContain('tls.cert must be a PEM-encoded string')
    expect(shown).not.toContain('BEGIN PRIVATE')
    expect(shown).not.toContain(SECRET)
    expect(shown).not.toContain('another of sixteen')
  })
})

describe('a node with TLS', () => {
  let node: RealNode
  let port: number

  beforeEach(async () => {
    port = (await freePorts(1))[0] ?? 0
    node = await startNode({ port, tls: LOCAL, helloTimeoutMs: 500 })
  })
  afterEach(() => node.system.terminate())

  /** What a stranger with these credentials sees: `open`, or the end. TLS 1.3 says no only afterwards. */
  function knock(credentials: Partial<Certified> & { readonly maxVersion?: 'TLSv1.2' }) {
    return new Promise<string>((resolve) => {
      const socket = new WebSocket(`wss://127.0.0.1:${port}/troupe`, 'troupe.v1', credentials)
      socket.on('open', () => resolve('open'))
      socket.on('error', ({ message }) => resolve(message))
      socket.on('close', () => socket.terminate())
    })
  }

  it("accepts a connection with a certificate from the cluster's certificate authority", async () => {
    expect(await knock({ ...LOCAL })).toBe('open')
  })

  it.each<readonly [string, Parameters<typeof knock>[0], RegExp]>([
    ['no certificate', {}, /certificate required/],
    [
      'a certificate from another authority',
      certificateAuthority().issue(['127.0.0.1']),
      /hang up|unknown ca/,
    ],
    [
      'an expired certificate',
      authority.issue(['127.0.0.1'], { from: 2_001, to: 2_002 }),
      /hang up|certificate expired/,
    ],
    ['TLS 1.2', { ...LOCAL, maxVersion: 'TLSv1.2' as const }, /protocol version|alert/],
  ])('rejects the TLS handshake of an unacceptable client: %s', async (_, credentials, reason) => {
    expect(await knock({ ...credentials, ca: authority.certificate })).toMatch(reason)
    expect(node.cluster.metrics.linksAccepted).toBe(0)
  })

  it('drops a WebSocket connection that does not use TLS', async () => {
    const socket = new WebSocket(`ws://127.0.0.1:${port}/troupe`, 'troupe.v1')

    const failure = await new Promise<Error>((resolve) => socket.on('error', resolve))

    expect(failure.message).toMatch(/hang up|ECONNRESET/)
  })

  it('closes a connection that never starts the TLS handshake', async () => {
    const socket = createConnection({ port, host: '127.0.0.1' })

    await new Promise((resolve) => socket.on('close', resolve))

    expect(node.cluster.metrics.linksAccepted).toBe(0)
  }, 20_000)

  it("refuses a peer whose certificate does not cover the peer's advertised IP address", async () => {
    const seeds = [`127.0.0.1:${port}`]
    const tls = authority.issue(['node-7.example'])
    await using liar = await startNode({ seeds, tls })

    await until(() => refusals().length > 0, 5_000)

    expect(refusals()[0]).toBe(
      `the certificate is not for the host of ${liar.cluster.self.address}`,
    )
    expect(upMembers(node)).toEqual(seeds)
  })

  it('fails to connect to a peer whose certificate names another host or a wildcard IP address', async () => {
    const failures = await Promise.all(
      ['node-7.example', '*.0.0.1'].map(async (host) => {
        const tls = authority.issue([host])
        await using other = await startNode({ tls })
        const link = await dial(other, LOCAL)
        return link.failure
      }),
    )

    expect(failures).toEqual(
      Array(2).fill('the certificate of the other node is not for 127.0.0.1'),
    )
  })

  it("refuses inbound and outbound links with a peer whose certificate does not cover the peer's advertised DNS name", async () => {
    const tls = authority.issue(['node-7.example'])
    await using other = await startNode({
      seeds: [`127.0.0.1:${port}`],
      tls,
      advertisedHost: 'localhost',
    })

    await until(() => refusals().length > 0, 20_000)

    expect(refusals()[0]).toContain('not for the host of localhost')
    expect((await dial(other, LOCAL, 'localhost')).failure).toContain('not for localhost')
  })

  it('refuses a peer with an expired certificate, and both sides report the expiry', async () => {
    const { failure } = await dial(node, authority.issue(['127.0.0.1'], { from: 2_001, to: 2_002 }))
    await until(() => refusals().length > 0, 20_000)

    expect(failure).toContain('(tls.cert) expired on')
    expect(refusals()).toEqual(["the peer's certificate was rejected: CERT_HAS_EXPIRED"])
  })

  function refusals(): readonly unknown[] {
    return node.logs.withPhrase('link refused').map(({ fields }) => fields['reason'])
  }
})

function dial(
  to: RealNode,
  tls: Certified,
  host = '127.0.0.1',
): Promise<{ readonly failure: string | undefined }> {
  const port = Number(to.cluster.self.address.split(':')[1])
  return new Promise((resolve) => {
    const link: Link = webSocketNetwork(tls).connect(host, port, {
      onOpen: () => {
        resolve({ failure: undefined })
        link.close(1000, 'over')
      },
      onFrame: () => {},
      onDrain: () => {},
      onClose: (failure) => resolve({ failure }),
    })
  })
}

describe('the tls setting', () => {
  const other = authority.issue(['127.0.0.1'])

  it.each<readonly [string, Partial<ClusterSettings>, string]>([
    ['a key of another certificate', { tls: { ...LOCAL, key: other.key } }, 'not the key of'],
    ['the CA certificate as cert', { tls: { ...LOCAL, cert: LOCAL.ca } }, 'not the key of'],
    ['an empty ca', { tls: { ...LOCAL, ca: '' } }, 'tls.ca must be a PEM-encoded string'],
    [
      'a key that is not PEM',
      { tls: { ...LOCAL, key: 'x' } },
      'tls.key must be a PEM-encoded string',
    ],
  ])('is rejected with INVALID_SETTING if it contains %s', async (_, settings, message) => {
    await expect(startNode(settings)).rejects.toMatchObject({
      code: 'INVALID_SETTING',
      message: expect.stringContaining(message) as string,
    })
  })

  it('is rejected with INVALID_SETTING if it is combined with a custom network that has no TLS', async () => {
    const network = webSocketNetwork()
    expect(nodePlatform()).not.toHaveProperty('network')

    await expect(startNode({ tls: LOCAL }, 'test', network)).rejects.toMatchObject({
      code: 'INVALID_SETTING',
    })
  })

  it('allows a node without a secret to listen on a non-loopback address', async () => {
    const tls = authority.issue(['127.0.0.1'])
    const hosts = bindOnlyLoopback()
    await using node = await startNode({ host: '0.0.0.0', advertisedHost: '127.0.0.1', tls })

    expect(node.cluster.settings.host).toBe('0.0.0.0')
    expect(hosts).toEqual(['0.0.0.0'])
  })
})
