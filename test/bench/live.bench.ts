import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { type AppNode, defineApp, entity, start } from 'troupe'
import { connect } from 'troupe/client'
import { WebSocket } from 'ws'
import { quantile } from '../acceptance/acceptance-test.ts'
import { logger } from './accounts.ts'
import type { BenchCase, Suite } from './harness/bench-case.ts'
import { ratioAtMost, valueAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'
import type { app } from './live-node.ts'
import { newStore } from './stores.ts'

/** What subscriptions and queries cost. The node has a process of its own and a folder as its store. */
export const suite: Suite = ({ quick }) => [
  fanOut(quick ? 20 : 1_000, quick ? 3 : 40),
  idleWatchers(quick ? 20 : 10_000, quick ? 0 : 25_000),
  query(quick ? 100 : 20_000),
]

async function startNode() {
  const { store, remove } = await newStore('lmdb')
  const execArgv = [...process.execArgv, '--expose-gc']
  const child = fork(new URL('live-node.ts', import.meta.url), [store], { execArgv })
  const exit = once(child, 'exit')
  const reply = async () => {
    const [message] = await Promise.race([once(child, 'message'), exit])
    if (child.exitCode !== null) throw new Error('the node has ended')
    return message
  }
  const [port, barePort] = (await reply()) as number[]
  const stopping = new AbortController()
  return {
    bareUrl: `ws://127.0.0.1:${barePort}`,
    /** Each user has a socket of its own. */
    user: (name: string) =>
      connect<typeof app>(`http://127.0.0.1:${port}`, { userToken: name }).room,
    signal: () => AbortSignal.any([stopping.signal]),
    usage: (): Promise<{ heapBytes: number; storeCalls: number }> => (child.send({}), reply()),
    async stop() {
      stopping.abort()
      child.disconnect()
      await exit
      await remove()
    },
  }
}

type Node = Awaited<ReturnType<typeof startNode>>

async function inBatches(count: number, open: (i: number) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < count; from += 200)
    await Promise.all(Array.from({ length: Math.min(200, count - from) }, (_, i) => open(from + i)))
}

/** The median time from sending a message until the last follower has it. */
function fanOut(followers: number, count: number): BenchCase {
  let node: Node
  let poster: ReturnType<Node['user']>
  const sockets: WebSocket[] = []
  let [expected, waiting, onAll] = ['', 0, () => {}]
  let messages = 0
  const received = (text: string) => {
    if (text === expected && --waiting === 0) onAll()
  }
  const median = async (send: (text: string) => unknown, receivers: number) => {
    const times: number[] = []
    for (let i = 0; i < count; i++) {
      ;[expected, waiting] = [`message ${++messages}`.padEnd(100), receivers]
      const all = receivers > 0 && new Promise<void>((resolve) => (onAll = resolve))
      const startedAt = performance.now()
      await Promise.race([Promise.all([send(expected), all]), sleep(30_000, 0, { ref: false })])
      times.push(performance.now() - startedAt)
      verify('followers without the message', waiting, 0)
      await sleep(5)
    }
    return quantile(times, 0.5)
  }
  return {
    name: 'append-to-followers',
    unit: 'ms',
    async open() {
      node = await startNode()
      poster = node.user('poster')
      await poster('full').post('first')
      await inBatches(followers, async (i) => {
        const socket = new WebSocket(node.bareUrl)
        sockets.push(
          socket.on('message', (frame: Buffer) => received(JSON.parse(frame.toString()).text)),
        )
        await once(socket, 'open')
        const entries = node
          .user(`user ${i}`)
          .stream('full', 'messages', { follow: true, signal: node.signal() })
        await new Promise<void>((resolve, reject) => {
          const follow = async () => {
            for await (const { entry } of entries) {
              received(entry.text)
              resolve()
            }
          }
          follow().catch(reject)
        })
      })
    },
    ours: () => median((text) => poster('full').post(text), followers),
    rawName: 'twice a ws broadcast, plus a commit',
    async raw() {
      const broadcast = await median(
        (text) => sockets[0]!.send(JSON.stringify({ from: 'poster', text })),
        followers,
      )
      const commit = await median((text) => poster('empty').post(text), 0)
      return { value: 2 * broadcast + commit, also: { broadcast, commit } }
    },
    goals: [ratioAtMost(1)],
    async close() {
      for (const socket of sockets) socket.terminate()
      await node.stop()
    },
  }
}

/** Each watcher has its own socket, and ten share an entity. The wait spans two renewals of their feeds. */
function idleWatchers(count: number, idleMs: number): BenchCase {
  return {
    name: 'idle-watchers',
    unit: 'bytes/watcher',
    rounds: { rounds: 1, warmUps: 0 },
    async ours() {
      const node = await startNode()
      try {
        await node.user('first')('first').topic()
        const before = await node.usage()
        await inBatches(count, async (i) => {
          const topics = node
            .user(`user ${i}`)
            .watch(`${Math.floor(i / 10)}`, { signal: node.signal() })
            .topic()
          verify('results', Number((await topics[Symbol.asyncIterator]().next()).value === ''), 1)
        })
        const opened = await node.usage()
        await sleep(idleMs)
        const idle = await node.usage()
        verify('store calls while idle', idle.storeCalls - opened.storeCalls, 0)
        return (idle.heapBytes - before.heapBytes) / count
      } finally {
        await node.stop()
      }
    },
    goals: [valueAtMost(20_000)],
  }
}

/** One query at a time, in the node's own process. */
function query(count: number): BenchCase {
  const catalog = entity('catalog', {
    state: [] as { title: string }[],
    methods: {
      fill: (self, length: number) =>
        void (self.state = Array.from({ length }, () => ({ title: 'x'.repeat(87) }))),
    },
    queries: { size: (self) => self.state.length },
  })
  const catalogs = defineApp({ name: 'catalogs', entities: { catalog } })
  let node: AppNode<typeof catalogs.entities>
  let place: Awaited<ReturnType<typeof newStore>>
  const cost = async (length: number) => {
    const handle = node.client.catalog(`${length}`)
    const startedAt = performance.now()
    for (let i = 0; i < count; i++) verify('items', await handle.size(), length)
    return ((performance.now() - startedAt) * 1e3) / count
  }
  return {
    name: 'query-on-1-mb',
    unit: 'us/query',
    async open() {
      place = await newStore('lmdb')
      node = await start(catalogs, { store: place.store, logger })
      for (const length of [10, 10_000]) await node.client.catalog(`${length}`).fill(length)
    },
    ours: () => cost(10_000),
    rawName: 'on 1 kB',
    raw: () => cost(10),
    goals: [ratioAtMost(1.2)],
    close: () => node.stop().then(place.remove),
  }
}
