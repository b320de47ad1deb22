import { setMaxListeners } from 'node:events'
import { checkSimulation } from 'troupe/testkit/simulator'
import { describe, expect, it } from 'vitest'
import { clusterOptions } from '../../../packages/troupe/src/test/virtual-backend.ts'
import { startShop } from '../../simulation/app-users.ts'
import { range } from './watched-store.ts'

type Shop = Awaited<ReturnType<typeof startShop>> & { now: () => number }

/** A test with one node, and clients whose sockets are simulated. */
function test(name: string, play: (shop: Shop) => Promise<void>) {
  const options = {
    ...clusterOptions({ nodes: 1 }),
    seeds: 1,
    shrinkRunsMax: 0,
    virtualTimeMax: '1h',
  } as const
  it(name, async () => {
    await checkSimulation(name, options, async (simulation) =>
      play({ ...(await startShop(simulation)), now: () => simulation.clock.now }),
    )
  })
}

function read<T>(values: AsyncIterable<T>) {
  const seen = { values: [] as T[], end: undefined as string | undefined }
  const loop = async () => {
    for await (const value of values) seen.values.push(value)
  }
  void outcome(loop()).then((end) => (seen.end = end))
  return seen
}

const outcome = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => 'ok',
    ({ code, name }) => (typeof code === 'string' ? code : name),
  )

describe('a page that only watches, and gets its token as a promise', () => {
  for (const next of ['', 'bob'])
    test(`ends the watch within a second when the token becomes '${next}'`, async ({
      open,
      sleep,
    }) => {
      let token = 'ann'
      const anns = read(
        open({ token: async () => token })
          .shop.watch('s')
          .me(),
      )
      await sleep(5_000)

      token = next
      await sleep(1_200)

      expect(anns).toMatchObject({ values: [{ id: 'ann' }], end: 'UNAUTHENTICATED' })
    })

  test('goes on checking each second after one slow refresh of a cached token', async ({
    open,
    sleep,
  }) => {
    let [token, isCached] = ['ann', true]
    const cached = async () => {
      if (!isCached) await sleep(100)
      isCached = true
      return token
    }
    const anns = read(open({ token: cached }).shop.watch('s').me())
    await sleep(5_000)
    isCached = false
    await sleep(2_000)

    token = ''
    await sleep(1_200)

    expect(anns.end).toBe('UNAUTHENTICATED')
  })

  test('calls a function that is slow, or signs each time, about every 30 s', async ({
    open,
    sleep,
  }) => {
    let [fetches, signed] = [0, 0]
    const tokens = [
      async () => (fetches++, await sleep(20), 'ann'),
      async () => `ann free ${++signed}`,
    ]
    const watches = tokens.map((token) => read(open({ token }).shop.watch('s').me()))

    await sleep(300_000)

    expect(watches.map(({ end }) => end)).toEqual([undefined, undefined])
    expect(Math.max(fetches, signed)).toBeLessThanOrEqual(15)
  })
})

describe('a browser client whose token changes', () => {
  test("makes later calls as the new user, and ends the previous user's watch with UNAUTHENTICATED", async ({
    open,
    sleep,
  }) => {
    let token = 'ann'
    const { shop } = open({ token: () => token })
    const anns = read(shop.watch('s').me())
    await shop('s').me()

    token = 'bob'
    const bobs = read(shop.watch('s').me())

    expect(await shop('s').me()).toMatchObject({ id: 'bob' })
    await sleep(100)
    expect([anns, bobs]).toMatchObject([
      { values: [{ id: 'ann' }], end: 'UNAUTHENTICATED' },
      { values: [{ id: 'bob' }], end: undefined },
    ])
  })

  test("ends the previous user's watch within seconds, even if the page makes no further request", async ({
    open,
    sleep,
  }) => {
    let token = 'ann'
    const { shop } = open({ token: () => token })
    const anns = read(shop.watch('s').me())
    await sleep(5_000)

    token = 'bob'
    await sleep(1_500)

    expect(anns).toMatchObject({ values: [{ id: 'ann' }], end: 'UNAUTHENTICATED' })
  })

  test("makes later calls with the new token's claims if the user is the same, and keeps that user's watch open", async ({
    open,
  }) => {
    let token = 'ann free'
    const { shop, device } = open({ token: () => token })
    const watch = read(shop.watch('s').me())
    await shop('s').me()

    token = 'ann paid'

    expect(await shop('s').me()).toEqual({ id: 'ann', plan: 'paid' })
    expect([device.connections, watch.end]).toEqual([1, undefined])
  })

  test('keeps a watch open while the token function returns a fresh token each time, and ends the watch on sign-out', async ({
    open,
    service,
    sleep,
  }) => {
    let [signed, user] = [0, 'ann']
    const { shop, device } = open({ token: () => user && `${user} free ${++signed}` })
    const watch = read(shop.watch('s').view())
    for (const i of range(40)) await Promise.all([service('show', `${i}`), sleep(1_000)])
    expect(watch.values.at(-1)!.banner).toBe('39')
    expect(device.connections).toBeLessThan(2)

    user = ''
    await sleep(1_100)

    expect(watch.end).toBe('UNAUTHENTICATED')
  })

  test('completes all calls when the token function returns a fresh token each time', async ({
    open,
    orders,
  }) => {
    let signed = 0
    const { shop } = open({ token: () => `ann free ${++signed}` })

    await Promise.all(
      range(100).map((i) =>
        shop('s')
          .order(i)
          .then(() => shop('s').order(i)),
      ),
    )

    expect(await orders()).toHaveLength(200)
  })

  test('rejects a call made as user B, instead of sending it as user A, when the token switches from A to B and back', async ({
    open,
    orders,
  }) => {
    let token = 'ann'
    const { shop } = open({ token: () => token })
    await shop('s').me()

    token = 'bob'
    const bobs = outcome(shop('s').order(1))
    token = 'ann'
    await shop('s').order(2)

    expect([await bobs, await orders()]).toMatchObject([
      'UNAUTHENTICATED',
      [{ op: 2, user: 'ann' }],
    ])
  })

  test("does not use the next user's token for a call that the previous user made before the client first connected", async ({
    open,
    orders,
  }) => {
    let token = 'ann'
    const { shop } = open({ token: () => token })

    const anns = outcome(shop('s').order(1))
    token = 'bob'
    await shop('s').order(2)

    expect([await anns, await orders()]).toMatchObject([
      'UNAUTHENTICATED',
      [{ op: 2, user: 'bob' }],
    ])
  })

  test("does not use the next user's token to resume the previous user's paused watch after a reconnect", async ({
    open,
  }) => {
    let token = 'ann'
    const { shop, device } = open({ token: () => token })
    const values = shop.watch('s').me()[Symbol.asyncIterator]()
    await values.next()
    device.inject('Break', 0)

    token = 'bob'
    await shop('s').me()

    expect(await outcome(values.next())).toBe('UNAUTHENTICATED')
  })

  test('re-evaluates a watch with the claims of the latest token at the next token renewal', async ({
    open,
    sleep,
  }) => {
    let token = 'ann free'
    const { shop } = open({ token: () => token })
    await shop('s').me()
    token = 'ann admin'
    const watch = read(shop.watch('s').me())
    await sleep(100)

    token = 'ann free'
    await sleep(302_000)

    expect(watch.values.map(({ plan }) => plan)).toEqual(['admin', 'free'])
  })

  test('ends watches and rejects new calls on sign-out, but lets a pending call finish', async ({
    open,
    service,
    sleep,
  }) => {
    const session: { user?: { token: string } } = { user: { token: 'ann' } }
    const { shop } = open({ token: () => session.user!.token })
    const watch = read(shop.watch('s').view())
    await sleep(100)
    const last = shop('other').order(1)

    delete session.user
    await service('show', 'new mail')
    await sleep(100)

    expect(watch).toMatchObject({ values: [{ banner: '' }], end: 'UNAUTHENTICATED' })
    expect([await last, await outcome(shop('s').me())]).toEqual([1, 'UNAUTHENTICATED'])
  })

  test('uses a token that becomes available just after the first call was made', async ({
    open,
  }) => {
    const storage: { token?: string } = {}
    const call = open({ token: () => storage.token })
      .shop('s')
      .me()

    storage.token = 'ann'

    expect(await call).toMatchObject({ id: 'ann' })
  })
})

describe('a browser client with a token function', () => {
  for (const stale of ['expired', 'unreadable'])
    test(`uses the new token when an ${stale} token is replaced at page load`, async ({
      open,
      sleep,
    }) => {
      let token = stale
      const { shop, device } = open({ token: () => token })
      const [watch, call] = [read(shop.watch('s').me()), shop('s').me()]

      token = 'ann'

      expect(await call).toMatchObject({ id: 'ann' })
      await sleep(5_000)
      expect([watch.values.length, watch.end, device.connections]).toEqual([1, undefined, 1])
    })

  test('keeps a watch open if the token function throws temporarily during a reconnect', async ({
    open,
    sleep,
  }) => {
    let isBroken = false
    const { shop, device } = open({ token: () => (isBroken ? JSON.parse('') : 'ann') })
    const watch = read(shop.watch('s').view())
    await sleep(100)

    isBroken = true
    device.inject('Break', 0)
    await sleep(1_000)
    isBroken = false
    await shop('s').order(0)
    await sleep(100)

    expect(watch).toMatchObject({ values: [{ orders: 0 }, { orders: 1 }], end: undefined })
  })

  test('fetches a new token for the next call after the token function has dropped its cached token', async ({
    open,
  }) => {
    let cached: string | undefined = 'ann'
    const { shop } = open({ token: () => cached ?? Promise.resolve((cached = 'bob')) })
    await shop('s').me()

    cached = undefined

    expect(await shop('s').me()).toMatchObject({ id: 'bob' })
  })

  test('does not deliver stream entries that were buffered for the previous user after the token has changed', async ({
    open,
    service,
  }) => {
    let token = 'ann'
    const { shop } = open({ token: () => token })
    for (const text of 'abc') await service('show', text)
    const entries = shop.stream('s', 'log', { follow: true })[Symbol.asyncIterator]()
    await entries.next()

    token = 'bob'
    await shop('s').me()

    expect(await outcome(entries.next())).toBe('UNAUTHENTICATED')
  })
})

describe('an asynchronous token function', () => {
  test("makes the next user's requests as that user, and ends the previous user's watch", async ({
    open,
    sleep,
  }) => {
    let token = 'ann'
    const { shop } = open({ token: async () => token })
    const anns = read(shop.watch('s').me())
    await sleep(100)

    token = 'bob'
    const bobs = read(shop.watch('s').me())

    expect(await shop('s').me()).toMatchObject({ id: 'bob' })
    await sleep(100)
    expect([anns, bobs]).toMatchObject([
      { values: [{ id: 'ann' }], end: 'UNAUTHENTICATED' },
      { values: [{ id: 'bob' }], end: undefined },
    ])
  })

  for (const next of ['', 'bob'])
    test(`ends Ann's watch within 30 seconds if the token becomes '${next}' and the page makes no request`, async ({
      open,
      sleep,
    }) => {
      let token = 'ann'
      const watch = read(
        open({ token: async () => token })
          .shop.watch('s')
          .me(),
      )
      await sleep(100)

      token = next
      await sleep(30_100)

      expect(watch).toMatchObject({ values: [{ id: 'ann' }], end: 'UNAUTHENTICATED' })
    })

  test("refuses Ann's call that began during a fetch, if the next token is Bob's", async ({
    open,
    orders,
  }) => {
    let token = 'ann'
    const { shop } = open({ token: async () => token })
    await shop('s').me()

    const calls = [1, 2].map((op) => outcome(shop('s').order(op)))
    token = 'bob'

    expect(await calls[1]).toBe('UNAUTHENTICATED')
    expect(await orders()).toMatchObject([{ op: 1, user: 'ann' }])
  })

  test('refuses a call after a sign-out, and completes the one before it', async ({ open }) => {
    let token = 'ann'
    const { shop } = open({ token: async () => token })
    await shop('s').me()

    const before = shop('s').order(1)
    token = ''
    const after = shop('s').order(2)

    expect(await Promise.allSettled([before, after])).toMatchObject([
      { value: 1 },
      { reason: { code: 'UNAUTHENTICATED' } },
    ])
  })

  test('is called once for the first call and its connection, twice for a burst, and ever more seldom while a watch is idle', async ({
    open,
    sleep,
    orders,
  }) => {
    let fetches = 0
    const { shop } = open({ token: async () => `ann free ${++fetches}` })
    const counts = []

    const watch = read(shop.watch('s').me())
    await sleep(1_500)
    counts.push(fetches)
    await sleep(60_000)
    counts.push(fetches)
    await Promise.all(range(100).map((i) => shop('s').order(i)))
    counts.push(fetches)

    expect([counts, watch.values.length]).toEqual([[2, 7, 9], 1])
    expect((await orders()).map(({ op }) => op)).toEqual(range(100))
  })

  for (const [problem, fail] of [
    ['rejects', () => Promise.reject(new Error('502'))],
    ['never settles', () => new Promise(() => {})],
  ] as const)
    for (const [next, expected] of [
      ['ann', [{ op: 1, user: 'ann' }]],
      ['bob', []],
    ] as const)
      test(`that ${problem} once lets Ann's call run only as Ann, if the next token is ${next}'s`, async ({
        open,
        orders,
      }) => {
        const results = [async () => 'ann', fail]
        const { shop } = open({ token: () => results.shift()?.() ?? Promise.resolve(next) })
        await shop('s').me()

        const end = await outcome(shop('s').order(1))

        expect(end).toBe(next === 'ann' ? 'ok' : 'UNAUTHENTICATED')
        expect(await orders()).toMatchObject(expected)
      })

  for (const [next, expected] of [
    ['ann', { values: [{ id: 'ann' }], end: undefined }],
    ['bob', { values: [], end: 'UNAUTHENTICATED' }],
  ] as const)
    test(`that rejects once lets Ann's new watch run only as Ann, if the next token is ${next}'s`, async ({
      open,
      sleep,
    }) => {
      const results = [async () => 'ann', () => Promise.reject(new Error('502'))]
      const { shop } = open({ token: () => results.shift()?.() ?? Promise.resolve(next) })
      await shop('s').me()

      const watch = read(shop.watch('s').me())
      await sleep(5_000)

      expect(watch).toMatchObject(expected)
    })

  test('that keeps rejecting fails a new watch with CALL_TIMED_OUT', async ({ open, sleep }) => {
    let token = async () => 'ann'
    const { shop } = open({ token: () => token() })
    await shop('s').me()

    token = () => Promise.reject(new Error('502'))
    const watch = read(shop.watch('s').me())
    await sleep(61_000)

    expect(watch).toEqual({ values: [], end: 'CALL_TIMED_OUT' })
  })

  test('that rejects after a sign-out sends no call as the previous user, and gives the cause', async ({
    open,
    orders,
  }) => {
    let token = async () => 'ann'
    const { shop } = open({ token: () => token() })
    await shop('s').me()

    token = () => Promise.reject(new Error('login required'))

    await expect(shop('s').order(1)).rejects.toThrow('cannot get a token: login required')
    expect(await orders()).toEqual([])
  })

  test('is retried if it fails at page load, and if it keeps failing, the call fails with UNAUTHENTICATED within 15 seconds', async ({
    open,
    now,
  }) => {
    const failing = (failures: number) => {
      const token = async () => (failures-- > 0 ? Promise.reject(new Error('ECONNREFUSED')) : 'ann')
      return outcome(open({ token }).shop('s').me())
    }
    const startedAt = now()

    expect([await failing(4), await failing(Infinity)]).toEqual(['ok', 'UNAUTHENTICATED'])
    expect(now() - startedAt).toBeLessThan(15_000)
  })
})

describe('a browser client', () => {
  test('reports status changes through onStatus, and reports none after it is closed', async ({
    open,
    sleep,
  }) => {
    const [statuses, stop] = [[] as string[], new AbortController()]
    let token = 'ann'
    const { shop, device } = open({
      token: () => token,
      signal: stop.signal,
      onStatus: (status) => statuses.push(status),
    })
    await shop('s').me()
    device.inject('Break', 0)
    await shop('s').me()
    token = 'expired'
    await outcome(shop('s').me())
    token = 'ann'
    await shop('s').me()

    stop.abort()
    await sleep(100)

    expect(statuses).toEqual(['connecting', 'online', 'offline', 'online', 'refused', 'online'])
  })

  test('ends its calls and subscriptions when it is closed, and keeps no timer', async ({
    open,
    sleep,
  }) => {
    const stop = new AbortController()
    const { shop, device } = open({ token: () => 'ann', signal: stop.signal })
    const watch = read(shop.watch('s').me())
    await sleep(100)
    const call = outcome(shop('s').me())

    stop.abort()
    const later = read(shop.watch('s').me())

    expect([await call, await outcome(shop('s').me())]).toEqual(['AbortError', 'AbortError'])
    await sleep(100)
    expect([watch.end, later.end, device.resources.size, device.connections]).toEqual([
      'ok',
      'ok',
      0,
      1,
    ])
  })

  test('stays within the subscription limit when 60 watches are aborted and reopened in the same tick', async ({
    open,
    sleep,
  }) => {
    const { shop } = open({ token: 'ann' })
    await shop('s').me()
    const mount = (signal: AbortSignal) =>
      range(60).map((i) => read(shop.watch(`${i}`, { signal }).me()))
    const [first, second] = [new AbortController(), new AbortController()]
    setMaxListeners(60, first.signal, second.signal)

    mount(first.signal)
    first.abort()
    const rows = mount(second.signal)
    await sleep(500)

    expect(rows.filter(({ values, end }) => values.length === 1 && !end)).toHaveLength(60)
  })

  test("completes its calls despite jumps of the device's clock and a short device sleep", async ({
    open,
  }) => {
    const { shop, device } = open({ token: 'ann' })
    await shop('s').order(0)

    device.clockStepMs = -600_000
    const call = shop('s').order(1)
    device.clockStepMs = 600_000
    await call
    device.sleptMs = 40_000

    expect(await shop('s', { timeout: '2s' }).order(2)).toBe(3)
  })

  test("does not retry a call if the device has slept long enough for the call's receipt to expire", async ({
    open,
    service,
    sleep,
  }) => {
    const { shop, device } = open({ token: 'ann' })
    await shop('s').me()
    // No timer of a sleeping device fires.
    const after = device.platform.after.bind(device.platform)
    device.platform.after = (ms, callback) => after(ms + 200_000, callback)
    device.inject('StallDown', Infinity)
    const call = outcome(shop('s').show('once'))
    await sleep(200_000)

    Object.assign(device, { sleptMs: 200_000 }).platform.after = after
    device.inject('Break', 0)

    expect([await call, await service('show', '')]).toEqual(['CALL_TIMED_OUT', 2])
  })
})

describe('a browser client on a 12 kB/s link', () => {
  const slowPage = (open: Shop['open']) => {
    const page = open({ token: 'ann' })
    page.device.bytesPerSecond = 12_000
    return page
  }

  test("skips outdated results of a watch, and receives a call's reply ahead of large watch results", async ({
    open,
    service,
    sleep,
    now,
  }) => {
    const { shop } = slowPage(open)
    const watch = read(shop.watch('s').view())
    for (let i = 1; i <= 100; i++)
      await Promise.all([service('show', `${i}`.padEnd(120_000)), sleep(100)])

    const askedAt = now()
    await shop('s').me()
    expect(now() - askedAt).toBeLessThan(6_000)
    await sleep(25_000)
    expect(watch.values.length).toBeLessThan(6)
    expect(Number(watch.values.at(-1)!.banner)).toBe(100)
  })

  test('receives a small watch result without waiting for the large result of another watch', async ({
    open,
    service,
    sleep,
  }) => {
    const { shop } = slowPage(open)
    await service('show', 'x'.repeat(500_000))
    const large = read(shop.watch('s').view())
    await sleep(2_000)

    const small = read(shop.watch('s').me())
    await sleep(8_000)

    expect([large.values.length, small.values.length]).toEqual([0, 1])
  })

  test('stays on one connection during a large call, a large stream read and a subsequent call', async ({
    open,
  }) => {
    const { shop, device } = slowPage(open)
    const text = `a${'😀'.repeat(250_000)}`

    await shop('s', { timeout: '3m' }).show(text)
    const entries: string[] = []
    for await (const { entry } of shop.stream('s', 'log')) entries.push(entry)

    expect([entries.length, entries[0] === text]).toEqual([1, true])
    expect([await shop('s', { timeout: '2s' }).order(0), device.connections]).toEqual([1, 1])
  })
})
