import { afterEach, describe, expect, it } from 'vitest'
import { NodeProcess } from '../support/node-process.ts'
import { PrivateNet } from '../support/private-net.ts'
import { until } from '../support/real-nodes.ts'

const { obstacle } = PrivateNet
if (obstacle !== undefined) console.warn(`skipped: ${obstacle}`)

describe.skipIf(obstacle !== undefined)('a cluster of three processes on a faulty network', () => {
  const HOSTS = ['127.0.0.2', '127.0.0.3', '127.0.0.4'] as const
  const [a, b, c] = HOSTS
  const PORT = 2551
  let net: PrivateNet
  let nodes: Map<string, NodeProcess>

  function start(host: string): void {
    const seeds = HOSTS.map((each) => `${each}:${PORT}`)
    nodes.set(host, new NodeProcess({ host, port: PORT, seeds }, net))
  }

  afterEach(() => {
    for (const node of nodes.values()) node.kill()
    net.close()
  })

  function nodeAt(host: string): NodeProcess {
    const node = nodes.get(host)
    if (node === undefined) throw new Error(`nobody at ${host}`)
    return node
  }

  /** Whether exactly these are Up in the eyes of `node`, and none of them unreachable. */
  function sees(node: NodeProcess, hosts: readonly string[]): boolean {
    const expected = hosts.map((host) => `${host}:${PORT}`)
    return node.up().join() === expected.join() && node.unreachable().length === 0
  }

  it('keeps all members through brief faults, and converges to one cluster after a lasting partition', async () => {
    net = await PrivateNet.open()
    nodes = new Map()
    for (const host of HOSTS) start(host)
    await until(() => HOSTS.every((host) => sees(nodeAt(host), HOSTS)), 30_000)
    const uids = HOSTS.map((host) => nodeAt(host).self?.uid)

    net.lose(0.2)
    await sleep(2_000)
    net.heal()
    net.reset()
    await sleep(300)
    net.heal()
    net.cutOneWay(a, b)
    await sleep(1_000)
    net.heal()
    await until(() => HOSTS.every((host) => sees(nodeAt(host), HOSTS)), 10_000)
    expect(HOSTS.map((host) => nodeAt(host).self?.uid)).toEqual(uids)

    net.cut(a, b)
    net.cut(a, c)
    await until(() => !nodeAt(a).isRunning, 20_000)
    await until(() => [b, c].every((host) => sees(nodeAt(host), [b, c])), 20_000)

    net.heal()
    start(a)
    await until(() => HOSTS.every((host) => sees(nodeAt(host), HOSTS)), 20_000)
    expect(nodeAt(b).self?.uid).toBe(uids[1])

    // Cut in one direction for good: its ends go, or one of them, and there is one cluster all the time.
    net.cutOneWay(a, b)
    await until(() => HOSTS.some((host) => !nodeAt(host).isRunning), 20_000)
    await until(() => {
      const left = HOSTS.filter((host) => nodeAt(host).isRunning)
      return left.length > 0 && left.every((host) => sees(nodeAt(host), left))
    }, 20_000)
  }, 120_000)
})

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}
