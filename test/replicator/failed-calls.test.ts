import {
  GCounterKey,
  LWWMapKey,
  readMajority,
  Replicate,
  writeLocal,
  writeMajority,
} from '@troupe/replicator'
import { CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { dataOf, replicatedCluster } from './fixture.ts'

const Seats = LWWMapKey.create<string, string>('seats')
const Old = LWWMapKey.create<string, string>('old')
const wait = { timeoutMs: 500 }

async function loggedCluster() {
  const logs = new CapturedLogs()
  const cluster = await replicatedCluster({ logger: () => logs.logger })
  const fieldsOf = (start: string) =>
    logs.records.filter(({ phrase }) => phrase.startsWith(start)).map(({ fields }) => fields)
  return Object.assign(cluster, { fieldsOf })
}

describe('a replicated call that rejects', () => {
  it('is logged with its key, and is no unhandled rejection, if nothing awaits it', async () => {
    await using cluster = await loggedCluster()
    const [a, b, c] = cluster.nodes
    const data = dataOf(a)
    await data.delete(Old)
    cluster.network.partition([a], [b, c])
    void data.update(Old, (old) => old.put('1A', 'ann'))
    void data.update(Seats, (seats) => seats.put('1A', 'x'.repeat(600_000)))
    void data.update(Seats, (seats) => seats.put('1A', 'ann'), { readFirst: readMajority(wait) })
    await cluster.clock.advance('1s')
    void data.get(Seats, { consistency: readMajority(wait) })
    await cluster.clock.advance('1s')

    expect(cluster.fieldsOf('replicated data call failed')).toMatchObject([
      { key: 'old', err: { code: 'KEY_DELETED' } },
      { key: 'seats', err: { code: 'INVALID_VALUE' } },
      { key: 'seats', err: { code: 'READ_FAILED' } },
      { key: 'seats', err: { code: 'READ_FAILED' } },
    ])
  })

  it('is not logged if the caller awaits it', async () => {
    await using cluster = await loggedCluster()
    const data = dataOf(cluster.nodes[0])
    await data.delete(Old)

    await expect(data.update(Old, (old) => old.put('1A', 'ann'))).rejects.toThrow('old was deleted')
    await expect(data.update(Seats, (seats) => seats.put('', 'ann'))).rejects.toMatchObject({
      code: 'INVALID_MAP_KEY',
    })
    await cluster.clock.advance('1s')
    expect(cluster.fieldsOf('replicated')).toEqual([])
  })
})

it('an update whose readFirst fails does not replace a confirmed write', async () => {
  await using cluster = await replicatedCluster()
  const [a, b, c] = cluster.nodes
  const options = { readFirst: readMajority(wait), consistency: writeMajority(wait) }
  const take = (node: typeof a, user: string) =>
    cluster.run(
      dataOf(node).update(Seats, (seats) => seats.has('1A') || seats.put('1A', user), options),
    )
  cluster.network.partition([a], [b, c])
  await take(b, 'ann')
  await expect(take(a, 'bob')).rejects.toMatchObject({ code: 'READ_FAILED' })
  cluster.network.heal()
  await cluster.clock.advance('5s')

  expect(cluster.nodes.map((node) => dataOf(node).read(Seats)?.get('1A'))).toEqual([
    'ann',
    'ann',
    'ann',
  ])
})

it('writes that time out resolve, and are logged with their key in a few lines', async () => {
  await using cluster = await loggedCluster()
  const [a, b, c] = cluster.nodes
  const Views = GCounterKey.create('views')
  const options = { consistency: writeMajority(wait) }
  cluster.network.partition([a], [b, c])
  const deletion = await cluster.run(dataOf(a).delete(Old, options))
  const count = () => dataOf(a).update(Views, (views) => views.increment(), options)
  const replies = await cluster.run(Promise.all(Array.from({ length: 50 }, count)))

  expect([deletion.type, ...new Set(replies.map(({ type }) => type))]).toEqual([
    'ReplicationDeleteFailure',
    'UpdateTimeout',
  ])
  const lines = cluster.fieldsOf('replicated write is not confirmed')
  expect(lines.slice(0, 2)).toMatchObject([{ key: 'old' }, { key: 'views', reason: 'Timeout' }])
  expect(lines).toHaveLength(10)
})

it('the replicator actor replies with a message where a call rejects, and logs the error of a callback', async () => {
  await using cluster = await loggedCluster()
  const [a, b, c] = cluster.nodes
  const probe = a.createProbe<{ readonly type: string }>()
  await dataOf(a).delete(Old)
  cluster.network.partition([a], [b, c])
  for (const command of [
    Replicate.update(Old, (old) => old.put('1A', 'ann'), writeLocal, probe.ref),
    Replicate.update(Seats, () => ({ '1A': 'ann' }), writeLocal, probe.ref),
    Replicate.get(Seats, readMajority(wait), probe.ref),
  ])
    dataOf(a).replicator.tell(command)

  expect(await probe.receiveMessages(3)).toMatchObject([
    { type: 'DataDeleted' },
    { type: 'ModifyFailure', cause: { code: 'IGNORED_CHANGE' } },
    { type: 'GetFailure', reason: 'Timeout' },
  ])
  expect(cluster.fieldsOf('replicated data callback failed')).toMatchObject([{ key: 'seats' }])
})
