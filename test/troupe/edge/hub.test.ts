import { defineApp } from 'troupe'
import { GCounterKey, LWWMapKey } from 'troupe/edge'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { Hub, Unavailable } from '../../../packages/troupe/src/server/edge/hub.ts'

const Views = GCounterKey.create('views')
const Lists = LWWMapKey.create<string, string[]>('lists')
const edge = { read: [Views, Lists], write: [Views], authorize: () => true }
const app = defineApp({ name: 'ads', edge })
const write = { replica: 'phone', total: { up: 1, down: 0 } }

describe('Hub', () => {
  it('rejects with Unavailable in a minority, so that the client tries another node', async () => {
    await using t = await testApp(app, { arbiter: false })
    const hub = new Hub(t.nodes[2].system, t.nodes[2].data, edge, 'c')
    t.network.partition(['c'])

    const calls = [hub.refresh({ key: Views }), hub.write(Views, write, false)]

    const unavailable = { status: 'rejected', reason: expect.any(Unavailable) }
    expect(await t.run(Promise.allSettled(calls))).toEqual([unavailable, unavailable])
  })

  it('passes on the errors that no other node would avoid', async () => {
    await using t = await testApp(app)
    const { system, data } = t.nodes[0]
    const hub = new Hub(system, data, edge, 'a')
    await t.run(data.update(Lists, (lists) => lists.put('tea', [])))
    await t.run(data.delete(Views))

    await expect(t.run(hub.write(Views, write, false))).rejects.toMatchObject({
      code: 'KEY_DELETED',
    })
    await expect(t.run(hub.refresh({ key: GCounterKey.create('lists') }))).rejects.toMatchObject({
      code: 'KEY_HAS_OTHER_TYPE',
    })
  })
})

it('an offline client reads frozen values', async () => {
  await using t = await testApp(app)
  await t.run(t.nodes[0].data.update(Lists, (lists) => lists.put('tea', ['green', 'black'])))
  const phone = await t.openEdge()
  phone.subscribe(Lists)
  await phone.whenSynced()

  expect(() => phone.read(Lists)!.get('tea')!.push('white')).toThrow(TypeError)
  expect(phone.read(Lists)!.get('tea')).toEqual(['green', 'black'])
})
