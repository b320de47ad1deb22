import { expect, it } from 'vitest'
import { ShardedCluster } from './sharded-cluster.ts'

it('messages buffered on a node that is fenced after a process pause are reported as dropped when the node stops', async () => {
  await using sharded = await ShardedCluster.start()
  const { clock, network } = sharded.cluster
  const { node: home } = await sharded.where('a', '42')
  const node = sharded.node(home)
  const others = ['a', 'b', 'c'].filter((name) => name !== home)
  // Nobody can confirm that it is still a member.
  network.partition([home], others)
  const resume = node.pause()
  await clock.advance('4s')
  resume()
  await clock.settle()
  expect(node.cluster.isFenced).toBe(true)

  for (let n = 1; n <= 3; n++) sharded.ref(home, '42').tell({ type: 'Note', from: home, n })
  await clock.settle()
  await sharded.cluster.run(node.stop())

  expect(sharded.books.of('42', home)).toEqual([])
  expect(sharded.drops).toHaveLength(3)
})
