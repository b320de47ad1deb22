import { type Edge, memoryStorage, type OpenEdgeOptions } from 'troupe/edge'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { startField } from './field.ts'
import { Margins, salesOf, tills } from './tills.ts'

const sell = (edge: Edge, user: string) => edge.update(salesOf(user), (sales) => sales.increment())

/** One node, and a till that has downloaded the margins. */
async function start(token: OpenEdgeOptions['token']) {
  const greeted: string[] = []
  const t = await testApp(tills(greeted), { nodes: 1 })
  const { data } = t.nodes[0]
  const publish = (text: string) => t.run(data.update(Margins, (margins) => margins.set(text)))
  await publish('first')
  const storage = memoryStorage()
  const edge = await t.openEdge({ token, storage, onError() {} })
  const shown: string[] = []
  edge.subscribe(Margins, ({ value }) => shown.push(value.value ?? ''), {
    onDeleted: () => shown.push('gone'),
  })
  await edge.whenSynced()
  const sold = (user: string) => data.read(salesOf(user))?.value
  return { t, edge, storage, shown, greeted, publish, sold, [Symbol.asyncDispose]: () => t.stop() }
}

describe('an edge client whose user changes', () => {
  it.each(['synchronous', 'async'])(
    "drops the previous user's key within a second, also from its storage (%s function)",
    async (kind) => {
      let token = 'ann'
      await using till = await start(kind === 'async' ? async () => token : () => token)
      const { t, edge, storage, shown } = till
      const never = edge.whenReached(Margins, () => false).catch(({ code }) => code)

      token = 'bob'
      await t.clock.advance(1_100)
      await till.publish('second')
      await t.clock.advance('1s')

      expect([shown, await never]).toEqual([['first', 'gone'], 'FORBIDDEN'])
      const reloaded = await t.openEdge({ storage, offline: true })
      reloaded.subscribe(Margins)
      expect(reloaded.read(Margins)).toBeUndefined()
    },
  )

  it.each([
    ['returns no token', () => undefined],
    ['throws', () => Promise.reject(new Error('signed out'))],
    ['hangs', () => new Promise<never>(() => {})],
  ])('gets no more values when its function %s', async (_, signedOut) => {
    let token: Exclude<OpenEdgeOptions['token'], string | undefined> = () => 'ann'
    await using till = await start(() => token())

    token = signedOut
    await till.t.clock.advance('17s')
    await till.publish('second')
    await till.t.clock.advance('1s')

    expect([till.shown, till.edge.status]).toEqual([['first'], 'offline'])
  })

  it('notices a sign-in within a second after a long sign-out', async () => {
    let token: string | undefined = 'ann'
    await using till = await start(() => token)
    token = undefined
    await till.t.clock.advance('1m')

    for (const user of ['bob', 'cat']) {
      token = user
      await till.t.clock.advance(1_100)
      expect([till.shown.at(-1), till.greeted.at(-1)]).toEqual(['gone', user])
      token = undefined
      await till.t.clock.advance('47s')
    }
  })

  it('does not call a function that asks a nearby server for each update', async () => {
    let calls = 0
    let pause = (): Promise<void> => Promise.resolve()
    await using till = await start(async () => (calls++, await pause(), 'ann'))
    pause = () => till.t.clock.advance(2)
    await till.t.clock.advance('2s')
    calls = 0

    for (let i = 0; i < 50; i++) await sell(till.edge, 'ann').then(() => till.t.clock.advance(20))

    expect(calls).toBeLessThanOrEqual(2)
  })

  it("makes the next update with the new user's token", async () => {
    let token = 'ann'
    await using till = await start(async () => token)

    token = 'bob'
    await sell(till.edge, 'bob')
    await sell(till.edge, 'ann')
    await till.t.clock.advance(500)

    expect([till.sold('bob'), till.sold('ann')]).toEqual([1, undefined])
  })

  it("keeps the previous user's unsent updates until that user returns", async () => {
    let token = 'ann'
    await using till = await start(() => token)
    const { t, edge } = till
    edge.cutOff()
    await sell(edge, 'ann')
    token = 'bob'
    await t.clock.advance('1m')
    edge.heal()
    await t.clock.advance('1m')
    expect([till.sold('ann'), edge.unsynced(salesOf('ann'))]).toEqual([undefined, 1])

    token = 'ann'
    await t.clock.advance('2s')

    expect([till.sold('ann'), edge.read(Margins)?.value]).toEqual([1, 'first'])
  })

  it('stays offline if a status listener disconnects at the change', async () => {
    let token = 'ann'
    await using till = await start(() => token)
    const stop = till.edge.onStatus(
      (status) => status === 'offline' && (stop(), till.edge.disconnect()),
    )

    token = 'bob'
    await till.t.clock.advance('1m')

    expect([till.edge.status, till.greeted]).toEqual(['offline', ['ann']])
  })

  it.each([1, 3])(
    "counts each sale once, and shows no other user's key, under random faults (seed %i)",
    { tags: 'long' },
    async (seed) => {
      await using field = await startField(tills(), seed)
      const { cluster } = field
      const pick = <T>(all: readonly T[]) => all[Math.floor(field.random() * all.length)]!
      const USERS = ['ann', 'bob', 'cat']
      const sold = new Map(USERS.map((user) => [user, 0]))
      let now = 0
      const devices = await Promise.all(
        [false, true, true].map(async (isAsync) => {
          const session = { user: 'ann', suffix: '', leftAt: Infinity, storage: memoryStorage() }
          const read = () => `${session.user}:${session.suffix}`
          const open = async () => {
            const { storage } = session
            const edge = await field.client({ storage, token: isAsync ? async () => read() : read })
            edge.subscribe(Margins)
            return edge
          }
          return Object.assign(session, { open, edge: await open() })
        }),
      )
      let checked = 0
      for (let step = 1; step <= 300; step++) {
        const [device, roll] = [pick(devices), field.random()]
        if (step % 110 === 0) await pick(cluster.nodes).restart()
        else if (roll < 0.5) {
          await sell(device.edge, device.user)
          sold.set(device.user, sold.get(device.user)! + 1)
        } else if (roll < 0.62) {
          device.user = pick(USERS)
          device.leftAt = device.user === 'ann' ? Infinity : Math.min(device.leftAt, now)
        } else if (roll < 0.66) device.suffix = pick(['expired', `${step}`, `${step}`])
        else if (roll < 0.7) device.edge.disconnect()
        else if (roll < 0.85) device.edge.connect()
        else if (roll < 0.9) device.edge = await device.edge.close().then(device.open)
        const publishedAt = now
        void cluster.nodes[0].data.update(Margins, (margins) => margins.set(`${publishedAt}`))
        const ms = pick([10, 50, 600])
        await field.advance(ms)
        now += ms
        for (const { edge, leftAt } of devices) {
          // Changes in quick succession double the pause between two checks.
          expect(Number(edge.read(Margins)?.value ?? 0)).toBeLessThanOrEqual(leftAt + 8_100)
          if (now > leftAt + 8_100) checked++
        }
      }
      for (const user of USERS) {
        for (const device of devices) {
          Object.assign(device, { user, suffix: 'last' }).edge.disconnect()
          device.edge.connect()
        }
        await field.advance(3_000)
        expect(cluster.nodes[0].data.read(salesOf(user))?.value).toBe(sold.get(user))
      }
      expect(devices.map(({ edge }) => edge.read(Margins))).toEqual([
        undefined,
        undefined,
        undefined,
      ])
      expect(checked).toBeGreaterThan(50)
    },
  )
})

describe('an edge client whose user stays', () => {
  it('keeps its copy and its updates while its token is refused', async () => {
    let token = 'ann'
    await using till = await start(() => token)
    token = 'ann:expired'
    await sell(till.edge, 'ann')
    await till.t.clock.advance('1m')
    expect([till.edge.error?.code, till.shown]).toEqual(['UNAUTHORIZED', ['first']])

    token = 'ann:new'
    await till.t.clock.advance('16s')

    expect([till.sold('ann'), till.shown]).toEqual([1, ['first']])
  })

  it('seldom connects again if its function signs a new token each time', async () => {
    let signed = 0
    await using till = await start(() => `ann:${++signed}`)
    for (let i = 0; i < 60; i++)
      await Promise.all([sell(till.edge, 'ann'), till.t.clock.advance('10s')])
    await till.edge.whenSynced()

    expect(till.sold('ann')).toBe(60)
    expect(till.greeted.length).toBeLessThanOrEqual(13)
  })

  it(
    'calls a slow function about every 30 s, and not after it has closed',
    { tags: 'long' },
    async () => {
      await using field = await startField(tills())
      let fetches = 0
      const token = () =>
        new Promise<string>((resolve) => field.after(20, () => (fetches++, resolve('ann'))))
      const edge = await field.client({ token })
      for (let i = 0; i < 40; i++) await Promise.all([sell(edge, 'ann'), field.advance(1_000)])
      await edge.close()
      await field.advance(31_000)

      expect(fetches).toBe(4)
    },
  )
})
