import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { defineApp, entity } from 'troupe'
import { testApp, type TestAppOptions } from 'troupe/test'
import { describe, expect, it, vi } from 'vitest'
import { z } from 'zod'
import { Dice } from '../../../packages/troupe/src/record/machines.test-support.ts'
import { fuzzedFrame } from '../../../packages/troupe/src/server/live/parse-request.test-support.ts'
import { frameOf, type ToNode } from '../../../packages/troupe/src/client/live-protocol.ts'
import { Session } from '../../../packages/troupe/src/server/live/session.ts'
import { Sessions, userEntrance } from '../../../packages/troupe/src/server/live/sessions.ts'
import { SocketClient } from '../../../packages/troupe/src/client/socket-client.ts'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'
import type { SocketEvents } from '../../../packages/troupe/src/sockets/platform.ts'
import { range, sleep, watchedStore } from './watched-store.ts'

const MIB = 1024 * 1024

/** One node, and connections whose client is the test. */
async function start(options: TestAppOptions = {}, settings = {}) {
  const unlisted: string[] = []
  const isOpen = (self: { state: { isOpen: boolean } }) => self.state.isOpen
  const room = entity('room', {
    state: { count: 0, isOpen: true },
    streams: { log: '', audit: '' },
    schemas: { post: [z.string()], count: [z.string().optional()] },
    methods: {
      post: (self, text: string) => (self.append('log', text), ++self.state.count),
      add: (self) => ++self.state.count,
      record: (self) => self.append('audit', 'confidential'),
      secret: () => unlisted.push('secret'),
    },
    queries: {
      count: (self) => self.state.count,
      large: () => 'x'.repeat(MIB - 2),
      hidden: () => unlisted.push('hidden'),
    },
    access: { post: isOpen, count: isOpen, large: isOpen, log: isOpen },
  })
  const users = new Map<string, object>(['ann', 'bob'].map((id) => [id, { id }]))
  let node!: RunningNode
  const app = defineApp({
    name: 'sessions',
    settings,
    entities: { room },
    authenticate: ({ token }) =>
      (token === 'hangs' ? new Promise(() => {}) : users.get(token)) as never,
    setup: (started) => void (node = started as never),
  })
  const t = await testApp(app, { nodes: 1, ...options })
  const sessions = Sessions.of(node)
  let refs = 0

  function connect(token?: string, { reads = true, pongs = true } = {}) {
    const peer = {
      frames: [] as string[],
      closed: undefined as string | undefined,
      isPaused: false,
      send(frame: string) {
        session.read(frame.length)
        session.receive(frame)
      },
      hello: (given: string) =>
        peer.send(
          frameOf({ t: 'hello', version: 1, token: given, isRefusable: true, confirms: true }),
        ),
      request(type: ToNode['t'], name: string, args = '[]') {
        const call = {
          callId: `${++refs}`.padStart(16, '0'),
          timeout: 60_000,
          deadline: t.clock.now() + 60_000,
        }
        peer.send(
          frameOf({ t: type, ref: refs, type: 'room', id: 'r', name, ...call } as ToNode, [args]),
        )
      },
      count: (type: string) =>
        peer.frames.filter((frame) => frame.startsWith(`{"t":"${type}"`)).length,
    }
    const session: Session = new Session(
      sessions,
      {
        send: (frame, onSent) => (peer.frames.push(frame), reads && queueMicrotask(onSent)),
        ping: () => pongs && session.control(0),
        pause: (isPaused) => (peer.isPaused = isPaused),
        close: (code, reason) => (peer.closed = `${code} ${reason}`),
        terminate() {},
      },
      userEntrance(node),
    )
    if (token !== undefined) peer.hello(token)
    return Object.assign(peer, { session })
  }

  async function expectNothingHeld() {
    for (const session of sessions.all) session.close(1001, 'the test has ended')
    await t.clock.advance('2s')
    expect([node.hub.subscriptions, sessions.anonymous.size, sessions.bufferedBytes]).toEqual([
      0, 0, 0,
    ])
    for (const id of ['ann', 'bob'])
      expect(sessions.use(id, {})).toEqual({ connections: 0, calls: 0, characters: 0 })
  }

  const advance: typeof t.clock.advance = (duration) => t.clock.advance(duration)
  return {
    t,
    advance,
    sessions,
    users,
    unlisted,
    connect,
    expectNothingHeld,
    [Symbol.asyncDispose]: () => t.stop(),
  }
}

describe('a WebSocket session', () => {
  it("rejects calls with TOO_MANY_REQUESTS when one user's queued calls take too large a share of waitingBytesMax", async () => {
    await using node = await start({}, { waitingBytesMax: 1_000_000 })
    const ann = node.connect('ann')
    await node.advance(1)
    for (let i = 0; i < 10; i++) ann.request('call', 'post', `["${'x'.repeat(100_000)}"]`)

    expect(
      ann.frames.filter((frame) => frame.includes('TOO_MANY_REQUESTS')).length,
    ).toBeGreaterThan(0)
    await node.advance('1s')
    expect(ann.count('result') + ann.count('error')).toBe(10)
  })

  it('shares one token check with another connection that presents the same token while that check is pending', async () => {
    await using node = await start()
    const get = vi.spyOn(node.users, 'get').mockReturnValue(Promise.resolve({ id: 'ann' }))
    const peers = [node.connect('ann'), node.connect('ann')]
    await node.advance('1s')
    expect([get.mock.calls.length, ...peers.map((peer) => peer.count('welcome'))]).toEqual([
      1, 1, 1,
    ])
    node.connect('ann')

    expect(get).toHaveBeenCalledTimes(2)
  })

  it(
    'survives fuzzed frames without internal errors or resource leaks, and reveals nothing that the access rules forbid',
    { tags: 'long' },
    async () => {
      await using s = await start()
      for (const id of ['r', 's']) await s.t.client.room(id).record()
      const dice = new Dice(1)
      const seen = new Set<string>()
      for (const _ of range(400)) {
        const peer = s.connect(dice.pick(['ann', 'ann', 'bob', 'bob', 'wrong', undefined]))
        await s.advance(1)
        for (let i = 0; i < 30 && peer.closed === undefined; i++) {
          peer.send(fuzzedFrame(dice, s.t.clock.now()))
          if (dice.oneIn(2)) await s.advance(3)
        }
        for (const frame of peer.frames) {
          const head = JSON.parse(frame.split('\n')[0]!)
          seen.add(head.code ?? head.t)
          if (/confidential|"trimmed"|\.ts\b/.test(frame)) throw new Error(`revealed: ${frame}`)
        }
        if (dice.oneIn(2) || s.sessions.all.size > 50) peer.session.release()
      }
      expect(s.unlisted).toEqual([])
      expect([...seen]).toEqual(
        expect.arrayContaining([
          'result',
          'value',
          'entries',
          'FORBIDDEN',
          'BAD_REQUEST',
          'INVALID_ARGUMENTS',
        ]),
      )
      expect([...seen]).not.toContain('INTERNAL')
      await s.expectNothingHeld()
    },
  )

  it('replies FORBIDDEN to a request that uses an internal name or the wrong request type, such as a watch on a method', async () => {
    await using s = await start()
    const peer = s.connect('ann')
    await s.advance(1)
    const requests = [
      ['call', '\0end of log'],
      ['call', 'log'],
      ['watch', 'post'],
      ['follow', 'count'],
      ['page', 'post'],
    ] as const
    for (const [type, name] of requests) peer.request(type, name)
    await s.advance(100)
    expect(peer.frames.slice(1)).toEqual(
      requests.map(() => expect.stringContaining('"code":"FORBIDDEN"')),
    )
  })

  it(
    'asks the client for a new token after five minutes, and closes unless that token identifies the same caller',
    { tags: 'long' },
    async () => {
      await using s = await start()
      s.users.set('ann, promoted', { id: 'ann', role: 'admin' })
      const tokens = ['ann', 'ann, promoted', 'bob', 'expired', 'hangs', undefined]
      const peers = tokens.map(() => s.connect('ann'))
      await s.advance('299s')
      for (const peer of peers) peer.request('watch', 'count')
      expect(peers.map((peer) => peer.count('renew'))).toEqual(peers.map(() => 0))
      await s.advance('3s')
      expect(peers.map((peer) => peer.count('renew'))).toEqual(peers.map(() => 1))
      for (const [i, token] of tokens.entries()) if (token !== undefined) peers[i]!.hello(token)
      await s.advance('17s')
      await s.t.client.room('r').add()
      await s.advance(10)
      expect(peers.map((peer) => [peer.count('value'), peer.closed])).toEqual([
        [2, undefined],
        [1, '1001 the caller has changed'],
        [1, '1001 the caller has changed'],
        [1, '4401 the token is missing, wrong or expired'],
        [1, '1013 the token could not be checked in time'],
        [1, '1013 no token came within 15000 ms'],
      ])
      await s.expectNothingHeld()
    },
  )

  it('closes when the client sends no token, does not respond to pings, or does not read its frames', async () => {
    await using s = await start()
    const peers = [
      s.connect(),
      s.connect('ann', { pongs: false }),
      s.connect('ann', { reads: false }),
      s.connect('ann'),
    ]
    const closedAt: number[] = []
    for (const second of range(70)) {
      await s.advance('1s')
      for (const [i, { closed }] of peers.entries())
        if (closed) closedAt[i] ??= Math.round(second / 5) * 5
    }
    expect(closedAt).toEqual([15, 45, 60])
    await s.expectNothingHeld()
  })

  it('stops sending stream entries to a client that does not read, and counts the unsent entries in bufferedBytes', async () => {
    await using s = await start()
    await s.t.client.room('r').post('x'.repeat(600_000))
    const peer = s.connect('ann', { reads: false })
    await s.advance(1)
    for (const _ of range(20)) peer.request('follow', 'log')
    await s.advance('1s')
    expect(peer.count('part')).toBe(2)
    expect(peer.session.bufferedBytes).toBeGreaterThan(20 * 600_000)
    await s.expectNothingHeld()
  })

  it(
    'closes if the client keeps calling without reading replies, or sends large frames while the node is short of memory',
    { tags: 'long' },
    async () => {
      await using s = await start()
      const [greedy, modest] = [
        s.connect('ann', { reads: false }),
        s.connect('bob', { reads: false }),
      ]
      await s.advance(1)
      for (const _ of range(70)) {
        greedy.request('call', 'large')
        await s.advance(1)
      }
      expect(greedy.closed).toBe('1008 the client does not read its frames')
      const partial = range(90).map(() => s.connect('ann'))
      await s.advance(1)
      for (const { session } of partial) session.read(3 * MIB)
      expect(partial.filter(({ closed }) => closed?.includes('short of memory')).length).toBe(23)
      expect(modest.closed).toBeUndefined()
      await s.expectNothingHeld()
    },
  )

  it('throttles reading from a client that exceeds its rate limit, without closing the connection', async () => {
    await using s = await start()
    const [fast, other] = [s.connect('ann'), s.connect('ann')]
    await s.advance(1)
    const pinged = async () => {
      const before = fast.count('pong')
      while (!fast.isPaused) fast.send('{"t":"ping"}')
      await s.advance('1s')
      return Math.round((fast.count('pong') - before) / 100) * 100
    }
    expect([await pinged(), await pinged(), await pinged()]).toEqual([1_000, 500, 500])
    expect([fast.closed, other.isPaused]).toEqual([undefined, false])
  })

  it("is throttled after the same user's other connections have exhausted their shared rate limit", async () => {
    await using s = await start()
    const peers = range(5).map(() => s.connect('ann'))
    await s.advance(1)
    for (const peer of peers) peer.request('call', 'post', `[${'0,'.repeat(45_000)}0]`)
    const [late, other] = [s.connect('ann'), s.connect('bob')]
    await s.advance(1)
    for (const peer of [late, other]) peer.send('{"t":"ping"}')
    const paused = () => [peers[0]!, late, other].map(({ isPaused }) => isPaused)
    expect(paused()).toEqual([false, true, false])
    await s.advance('2s')
    expect(paused()).toEqual([false, false, false])
  })

  it("rejects a bigint argument of more than 1,000 digits, and limits the total size of a user's watch arguments", async () => {
    await using s = await start()
    const peer = s.connect('ann')
    await s.advance(1)
    for (const type of ['call', 'watch'] as const)
      peer.request(type, 'count', `[{"$type":"bigint","value":"${'9'.repeat(1_001)}"}]`)
    const watch = () => peer.request('watch', 'count', `["${'x'.repeat(1_996)}"]`)
    watch()
    expect(s.sessions.use('ann', { characters: 8 * MIB }).characters).toBe(8 * MIB + 2_000)
    watch()
    s.sessions.use('ann', { characters: -8 * MIB })
    await s.advance(100)
    expect(peer.frames.slice(1).map((frame) => JSON.parse(frame.split('\n')[0]!).code)).toEqual([
      'VALUE_TOO_LARGE',
      'VALUE_TOO_LARGE',
      'TOO_MANY_SUBSCRIPTIONS',
      undefined,
    ])
    await s.expectNothingHeld()
  })

  it(
    'does not keep the request frame of an open subscription in memory',
    { tags: 'long' },
    async () => {
      setFlagsFromString('--expose-gc')
      const gc = runInNewContext('gc') as () => void
      const used = () => (gc(), process.memoryUsage().heapUsed)
      await using s = await start()
      const peer = s.connect('ann')
      await s.advance(1)
      const before = used()
      for (const i of range(40)) peer.request('watch', 'count', '[]'.padEnd(MIB - i))
      await s.advance(100)
      expect(peer.count('value')).toBe(40)
      expect(used() - before).toBeLessThan(15 * MIB)
    },
  )

  it('is refused if its user already has 100 connections to the node', async () => {
    await using s = await start()
    const peers = [...range(101).map(() => s.connect('ann')), s.connect('bob')]
    await s.advance(1)
    peers.push(...range(5_001).map(() => s.connect()))
    expect(peers.flatMap(({ closed }, i) => (closed ? [[i, closed]] : []))).toEqual([
      [100, '1008 a user may have 100 connections to a node'],
      [102, '1013 the node has too many connections'],
    ])
    await s.expectNothingHeld()
  })
})

it('SocketClient fails a call whose first attempt gets TOO_MANY_REQUESTS, but keeps retrying if a retry gets that code', async () => {
  const sockets: { events: SocketEvents; refs: number[] }[] = []
  const timers = new Map<() => void, number>()
  const client = new SocketClient(
    ['node'],
    {
      now: () => 0,
      elapsed: () => 0,
      random: () => 0,
      secret: () => 'id',
      hold: () => () => {},
      after: (ms, fire) => (timers.set(fire, ms), () => timers.delete(fire)),
      connect(_, events) {
        const refs: number[] = []
        sockets.push({ events, refs })
        return {
          send: (frame) => refs.push(JSON.parse((frame as string).split('\n')[0]!).ref),
          close() {},
        }
      },
    },
    { isUser: true, token: 'ann' },
  )
  const fireShortTimers = () => {
    for (const [fire, ms] of timers) if (ms < 2_000 && timers.delete(fire)) fire()
  }
  const welcome = frameOf({ t: 'welcome', time: 0, calls: 64, characters: MIB })
  const call = () =>
    client.call({ type: 'room', id: 'r', method: 'add', args: [] }).catch(({ code }) => code)
  const retried = call()
  sockets[0]!.events.frame(welcome)
  sockets[0]!.events.close(1006, '')
  const fresh = call()
  fireShortTimers()
  const { events, refs } = sockets[1]!
  events.frame(welcome)
  for (const ref of refs.splice(0))
    events.frame(frameOf({ t: 'error', ref, code: 'TOO_MANY_REQUESTS', message: '' }))
  fireShortTimers()
  for (const ref of refs) events.frame(frameOf({ t: 'result', ref }, ['1']))
  expect([refs.length, await retried, await fresh]).toEqual([1, 1, 'TOO_MANY_REQUESTS'])
})

it('after a store write with an unknown outcome, an entity serves no query until that write can no longer take effect', async () => {
  const steps: (() => unknown)[] = []
  const { store, counts } = watchedStore(() => steps.shift()?.())
  await using s = await start({ store })
  const room = s.t.client.room('r')
  await room.add()
  let isFenced = false
  steps.push(
    () => Promise.reject(new Error('the connection broke')),
    () => sleep(2_000).then(() => (isFenced = true)),
  )
  const { loads } = counts
  const added = room.add()
  await s.advance(500)
  expect(counts.loads).toBe(loads + 1)
  await room.count()
  expect([isFenced, await added]).toEqual([true, 2])
})
