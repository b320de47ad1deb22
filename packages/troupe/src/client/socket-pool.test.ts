import { expect, it } from 'vitest'
import type { EntityCall } from './handles.ts'
import { SocketPool } from './socket-pool.ts'

/** A balancer that hands out its nodes in turn. A call returns the node that has served it. */
function balanced(nodes: number) {
  const world = { nodes, now: 0, connections: 0, connectionsMax: Infinity }
  const create = () => {
    const index = world.connections++
    const node = index % world.nodes
    return {
      get nodes() {
        return index < world.connectionsMax ? world.nodes : undefined
      },
      open() {},
      call: async ({ method }: EntityCall) =>
        method === 'hang' ? await new Promise(() => {}) : node,
    }
  }
  const pool = new SocketPool(create(), create, () => world.now)
  const call = (method = 'add') => pool.call({ type: 'account', id: 'a', method, args: [] })
  async function nodesOf(calls: number, pauseMs = 10) {
    const seen = new Set()
    for (let i = 0; i < calls; i++, world.now += pauseMs) seen.add(await call())
    return seen
  }
  return { world, call, nodesOf }
}

it('SocketPool spreads the calls of a busy client over all nodes, including nodes that join later', async () => {
  const { world, nodesOf } = balanced(3)
  expect(await nodesOf(300)).toEqual(new Set([0, 1, 2]))
  world.nodes = 5
  expect(await nodesOf(3_000)).toEqual(new Set([0, 1, 2, 3, 4]))
})

it.each([
  ['the cluster has only one node', 1, 10],
  ['the client makes few calls', 3, 100],
])('SocketPool opens only one connection if %s', async (_, nodes, pauseMs) => {
  const { world, nodesOf } = balanced(nodes)
  await nodesOf(2_000, pauseMs)
  expect(world.connections).toBe(1)
})

it('SocketPool sends all calls over its first socket while the server refuses additional connections', async () => {
  const { world, nodesOf } = balanced(3)
  world.connectionsMax = 1
  expect(await nodesOf(2_000)).toEqual(new Set([0]))
})

it('SocketPool sends overlapping calls to the same entity over one socket', async () => {
  const { call, nodesOf } = balanced(3)
  await nodesOf(300)
  void call('hang')
  expect((await nodesOf(3_000)).size).toBe(1)
})
