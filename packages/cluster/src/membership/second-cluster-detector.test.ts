import { expect, it } from 'vitest'
import { SecondClusterDetector } from './second-cluster-detector.ts'

it('SecondClusterDetector reports a non-member seed as being in another cluster once it has acknowledged two consecutive join probes', () => {
  const watch = new SecondClusterDetector(['a:1', 'b:1', 'c:1'])
  const members = new Set(['a:1'])
  const check = () => watch.check((address) => members.has(address))
  expect(check()).toEqual({ absent: ['b:1', 'c:1'], strangers: [] })

  watch.onInitJoinAck('b:1')
  expect(check().strangers).toEqual([])
  expect(check().strangers).toEqual([])

  watch.onInitJoinAck('b:1')
  check()
  watch.onInitJoinAck('b:1')
  expect(check()).toEqual({ absent: ['b:1', 'c:1'], strangers: ['b:1'] })

  watch.onInitJoinAck('b:1')
  members.add('b:1')
  expect(check()).toEqual({ absent: ['c:1'], strangers: [] })
})
