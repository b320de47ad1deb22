import { type Link, type LinkHandlers, type Network } from '@troupe/actor'
import { type ClusterSettings } from '@troupe/cluster'
import { webSocketNetwork } from '@troupe/cluster/spi'
import { describe, expect, it } from 'vitest'
import { bindOnlyLoopback } from '../support/loopback.ts'
import { freePorts, type RealNode, startNode, until, upMembers } from '../support/real-nodes.ts'

const OLD = 'the old secret of the cluster'
const NEW = 'the new secret of the cluster'

/** The network of a node on which somebody sits in the middle; `change`: what becomes of frame `n` of a link. */
function tapped(change: (frame: Uint8Array, n: number) => readonly Uint8Array[]): Network {
  const network = webSocketNetwork()
  const tap = (link: Link): Link => {
    const send = link.send.bind(link)
    let n = 0
    link.send = (frame) => {
      for (const each of change(frame, n++)) send(each)
    }
    return link
  }
  return {
    ...network,
    connect: (host, port, handlers) => tap(network.connect(host, port, handlers)),
  }
}

async function first(settings: Partial<ClusterSettings>): Promise<RealNode & { port: number }> {
  const port = (await freePorts(1))[0] ?? 0
  const node = await startNode({ port, ...settings })
  await node.cluster.whenUp({ timeoutMs: 5_000 })
  return Object.assign(node, { port })
}

function refusals({ logs }: RealNode): readonly unknown[] {
  return logs.withPhrase('link refused').map(({ fields }) => fields['reason'])
}

describe('the cluster secret', () => {
  it('can be rotated in a running cluster by temporarily listing both the old and the new secret', async () => {
    await using a = await first({ secret: [OLD, NEW] })
    const seeds = [`127.0.0.1:${a.port}`]
    await using b = await startNode({ seeds, secret: OLD })
    await using c = await startNode({ seeds, secret: [NEW, OLD] })

    await until(() => [a, b, c].every((node) => upMembers(node).length === 3), 10_000)
    await b.system.terminate()
    await until(() => [a, c].every((node) => upMembers(node).length === 2), 10_000)
    await using d = await startNode({ seeds, secret: NEW })

    await until(() => [a, c, d].every((node) => upMembers(node).length === 3), 10_000)
    expect([...refusals(a), ...refusals(c)]).toEqual([])
  })

  it('a node that has only the old secret cannot join a cluster that has only the new secret', async () => {
    await using a = await first({ secret: NEW })
    await using thief = await startNode({ seeds: [`127.0.0.1:${a.port}`], secret: OLD })

    await until(() => a.cluster.metrics.linksRefused > 0, 5_000)

    expect(upMembers(a)).toHaveLength(1)
    expect(upMembers(thief)).toHaveLength(0)
  })
})

describe('a node with a cluster secret', () => {
  const flipped = (frame: Uint8Array): Uint8Array => {
    const changed = frame.slice()
    changed[3] = (changed[3] ?? 0) ^ 1
    return changed
  }

  it.each<readonly [string, (frame: Uint8Array) => readonly Uint8Array[]]>([
    ['changed', (frame) => [flipped(frame)]],
    ['repeated', (frame) => [frame, frame]],
    ['dropped', () => []],
    ['inserted', (frame) => [Uint8Array.of(0, 1, 0x61, 16, 0), frame]],
  ])('closes a link with an HMAC failure when a frame is %s in transit', async (_, change) => {
    await using a = await first({ secret: OLD })
    let changes = 0
    const network = tapped((frame, n) => {
      if (n < 2 || changes !== 1) return [frame]
      changes++
      return change(frame)
    })
    const seeds = [`127.0.0.1:${a.port}`]
    await using b = await startNode({ seeds, secret: OLD }, 'test', network)
    await b.cluster.whenUp({ timeoutMs: 5_000 })
    expect(refusals(a)).toEqual([])

    changes = 1

    await until(() => refusals(a).length > 0, 10_000)
    expect(refusals(a)).toEqual(['frame authentication (HMAC) failed'])
    await until(() => upMembers(b).length === 2, 10_000)
    expect(a.cluster.metrics.dropped.get('Undecodable')).toBeUndefined()
  })

  it('refuses a peer that does not authenticate its frames, unless tolerateUnsealedFrames is set', async () => {
    await using strict = await first({ secret: OLD })
    await using tolerant = await first({ secret: OLD, tolerateUnsealedFrames: true })
    const unsealed = (port: number) =>
      startNode({ seeds: [`127.0.0.1:${port}`], secret: OLD }, 'test', {
        ...webSocketNetwork(),
        isPrivate: true,
      })

    await using _refused = await unsealed(strict.port)
    await using taken = await unsealed(tolerant.port)

    await taken.cluster.whenUp({ timeoutMs: 10_000 })
    await until(() => refusals(strict).length > 0, 10_000)
    expect(refusals(strict)[0]).toContain('authenticates its frames')
    expect(upMembers(strict)).toHaveLength(1)
  })
})

describe('a node with a cluster secret that receives notice of its own removal', () => {
  const REMOVED = 'this incarnation was removed from the cluster; restart it'

  it('stays a member if the notice is only an unauthenticated WebSocket close reason', async () => {
    await using a = await first({ secret: OLD })
    const network = webSocketNetwork()
    const links: { readonly link: Link; readonly handlers: LinkHandlers }[] = []
    const watched: Network = {
      ...network,
      connect: (host, port, handlers) => {
        const link = network.connect(host, port, handlers)
        links.push({ link, handlers })
        return link
      },
    }
    const seeds = [`127.0.0.1:${a.port}`]
    await using b = await startNode({ seeds, secret: OLD }, 'test', watched)
    await b.cluster.whenUp({ timeoutMs: 5_000 })
    const opened = links.length

    for (const { handlers } of links) handlers.onClose(REMOVED)

    // It has opened other links, and goes on.
    await until(() => links.length > opened, 5_000)
    await until(() => a.cluster.metrics.linksAccepted > opened, 5_000)
    expect(b.logs.withPhrase('link closed').length).toBeGreaterThan(0)
    expect(upMembers(b)).toHaveLength(2)
    for (const { link } of links) link.close(1000, 'over')
  })

  it('shuts down if the notice comes from a member that has quarantined it', async () => {
    await using a = await first({ secret: OLD })
    await using b = await startNode({ seeds: [`127.0.0.1:${a.port}`], secret: OLD })
    await b.cluster.whenUp({ timeoutMs: 5_000 })

    a.cluster.remoting.quarantine(b.cluster.self, 'for the test')

    await b.system.whenTerminated
    const [ending] = b.logs.withPhrase(
      'this node is no longer a cluster member; shutting down. Restart it to rejoin',
    )
    expect(ending?.fields['reason']).toBe('removed')
  })
})

describe('the security checks at node startup', () => {
  it('log a warning each time a node starts with insecure: true and listens on all interfaces', async () => {
    bindOnlyLoopback()
    for (let start = 0; start < 2; start++) {
      await using node = await startNode({
        host: '0.0.0.0',
        advertisedHost: '127.0.0.1',
        insecure: true,
      })

      expect(
        node.logs.withPhrase(
          'cluster port is unauthenticated; any peer that reaches it can join. Set secret or tls',
        ),
      ).toHaveLength(1)
    }
  })

  it.each([
    ['a secret that is too short', 'short', 'WEAK_SECRET'],
    ['two secrets, one of them too short', [OLD, 'short'] as const, 'WEAK_SECRET'],
    ['three secrets', [OLD, NEW, OLD] as never, 'INVALID_SETTING'],
  ])(
    'reject an invalid secret setting without revealing the secret in the error: %s',
    async (_, secret, code) => {
      const failure: unknown = await startNode({ secret }).catch((error: unknown) => error)

      expect(failure).toMatchObject({ code })
      expect(String(failure)).not.toContain(OLD)
    },
  )
})
