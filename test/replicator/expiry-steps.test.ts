import { expect, it } from 'vitest'
import { three, Views } from './machines.ts'

it.each([
  { step: 'Idle', sent: ['StepTaken to a', 'Ages to a'] },
  { step: 'Expire', sent: ['StepTaken to a', 'Delta to a', 'Delta to c'] },
  { step: 'Ask', sent: ['StepTaken to a'] },
] as const)(
  'a member that vetoes the cleanup of a key in use sends its vote and, depending on the step, its last-use time or the value: %j',
  ({ step, sent }) => {
    const { nodes, a, b } = three({ expireAfterMs: { views: 60_000 } })
    b.update(Views, (views) => views.increment())
    nodes.deliver()
    nodes.advance(1_000)
    b.replicator.receive(a.address, { type: 'Step', round: 1, step, names: [Views.name] })
    b.flush()

    expect(b.types()).toEqual(sent)
  },
)

it("after a member vetoes a key's expiry, the leader proposes the expiry again only once that member's last read is expireAfterMs old", () => {
  const { nodes, a, b } = three({ expireAfterMs: { views: 60_000 } })
  const proposedAt: number[] = []
  nodes.loses = (_from, to, message) => {
    if (to === b && message.type === 'Step' && message.step === 'Idle') proposedAt.push(a.now)
    return false
  }
  a.update(Views, (views) => views.increment())
  nodes.deliver()
  for (let tick = 1; tick <= 12; tick++) {
    nodes.advance(10_000)
    // The member reports only the first read, because the second follows within half a period.
    if (tick === 3 || tick === 5) b.replicator.findEntry(Views)
    a.replicator.housekeepingTick({ isLeader: true, areAllReachable: true })
    nodes.deliver()
  }

  expect(proposedAt).toEqual([90_000, 110_000])
  expect([...b.replicator.keyNames()]).toEqual([])
})

it("a write to a restored counter in the middle of its expiry keeps the writer's old count, even if another member recreates the key", () => {
  const { nodes, a, b, c } = three({ expireAfterMs: { views: 60_000 } })
  for (const { replicator } of nodes.all) replicator.table.isDurable = () => true
  for (const node of [b, c, a]) {
    node.update(Views, (views) => views.increment(5))
    nodes.deliver()
  }
  const { table } = c.replicator
  const { state, layout } = table.encodeDelta(table.find(Views.name)!, 0)
  table.merge(Views.name, 'GCounter', state, 0, layout, true)
  nodes.advance(60_000)
  const take = (node: typeof a, step: 'Idle' | 'Expire') =>
    node.replicator.receive(a.address, { type: 'Step', round: 1, step, names: [Views.name] })
  for (const node of [b, c]) take(node, 'Idle')
  c.update(Views, (views) => views.increment(100))
  c.flush()
  for (const node of [b, c]) take(node, 'Expire')
  b.update(Views, (views) => views.increment(6))
  nodes.deliver()

  expect(nodes.all.map(({ replicator }) => replicator.findEntry(Views)?.value?.toJSON())).toEqual([
    116, 116, 116,
  ])
})
