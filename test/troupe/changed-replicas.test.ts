import { defineApp } from 'troupe'
import { LWWMapKey, ORSetKey } from 'troupe/replicator'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { verdictOf } from '../../packages/troupe/src/client/actor-reports.ts'
import type { Replica } from '../../packages/troupe/src/client/node-reports.ts'
import { Monitor } from '../../packages/troupe/src/node/monitor.ts'
import { keyReport } from '../../packages/troupe/src/server/gateway/actor-routes.ts'

const Cart = LWWMapKey.create<string, Uint8Array>('cart')
const Lines = ORSetKey.create<Uint8Array>('lines')

it('the report of `troupe data` names the node that mutated replicated bytes in place, until the value is written again', async () => {
  const monitors: Monitor[] = []
  const setup = (node: unknown) => void monitors.push(new Monitor(node as never))
  await using t = await testApp(defineApp({ name: 'shop', entities: {}, setup }))
  const verdicts = async () => {
    await t.clock.advance('3s')
    const reports = ['cart', 'lines'].map((key) => keyReport(monitors[0]!, key))
    return (await t.run(Promise.all(reports))).map(verdictOf)
  }
  const agreed = ['The replicas agree.', 'The replicas agree.']
  const [a, b] = t.nodes
  await a.data.update(Cart, (cart) => cart.put('tea', Uint8Array.of(1)))
  await a.data.update(Lines, (lines) => lines.add(Uint8Array.of(1)))
  expect(await verdicts()).toEqual(agreed)

  b.data.read(Cart)!.get('tea')![0]!++
  a.data.read(Lines)!.toJSON()[0]![0]!++
  expect(await verdicts()).toEqual([
    expect.stringContaining('differ: the entry "tea" was changed in place on b'),
    expect.stringContaining('differ: a value was changed in place on a'),
  ])

  await a.data.update(Cart, (cart) => cart.put('tea', Uint8Array.of(2)))
  await a.data.update(Lines, (lines) => lines.clear())
  expect(await verdicts()).toEqual(agreed)
})

it('keyReport treats replicas with equal digests as different if their content hashes differ, but not if a hash is missing', async () => {
  const old = { json: '[]', digest: '1:1' }
  const reportOf = (...answers: Replica[]) =>
    keyReport(
      { gather: async () => answers.map((answer) => ({ name: 'a', state: 'up', answer })) },
      'lines',
    )
  expect((await reportOf({ ...old, content: 1 }, { ...old, content: 2 })).agree).toBe(false)
  expect((await reportOf({ ...old, content: 1 }, old)).agree).toBe(true)
})
