import { expect, it } from 'vitest'
import { stayingHosts } from './deploy-allocation.ts'

it.each([
  ['a deploy', ['1', '1', '2'], [2]],
  ['a rollback', ['2', '2', '1', '1'], [2, 3]],
  ['a deploy in which an old node has restarted', ['f3a', '09c', 'f3a'], [1]],
  ['all nodes run the same release', ['1', '1'], [0, 1]],
  ['a deploy whose new node is not ready', ['1', '1', '2 starts'], [0, 1]],
  ['a deploy in which a new node stops', ['1', '2 stops', '2'], [2]],
  ['the rollback of an unfinished deploy', ['1', '2', '2 stops', '1'], [0, 3]],
  [
    'a deploy with API-only nodes in which an old worker has restarted',
    ['1', '2 api', '2', '1'],
    [2],
  ],
])(
  'stayingHosts selects the hosts that are expected to remain in the cluster (situation: %s)',
  (_, oldestFirst, expected) => {
    const members = oldestFirst.map((label, i) => ({
      node: { address: `${i}`, uid: `${i}` },
      status: 'Up',
      upNumber: i + 1,
      appVersion: label.split(' ')[0]!,
      roles: label.endsWith('api') ? ['api'] : ['worker'],
      isHost: !label.includes(' '),
      shards: [],
    }))
    const hosts = members.filter(({ isHost }) => isHost)
    const staying = stayingHosts(hosts, members.toReversed() as never)
    expect(staying.map(({ node }) => Number(node.uid))).toEqual(expected)
  },
)
