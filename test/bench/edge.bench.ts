import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { mkdtempSync, rmSync } from 'node:fs'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Edge, memoryStorage, openEdge } from 'troupe/edge'
import { launch, type LocalCluster } from 'troupe/launcher'
import { Ads, viewsOf } from './edge-app.ts'
import type { Figure, Suite } from './harness/bench-case.ts'
import { valueAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'

/** Edge clients on real sockets with storage in memory, against node processes with LMDB. */
export const suite: Suite = ({ quick }) => {
  const [clients, views] = quick ? [64, 24] : [1_024, 180]
  const rounds = { rounds: 3, warmUps: 0 }
  return [
    {
      name: `traffic-${clients}`,
      unit: 'MB',
      rounds,
      goals: [valueAtMost(12)],
      ours: () => onCluster(3, (cluster) => traffic(cluster, clients, views)),
    },
    {
      name: 'idle-client',
      unit: 'bytes/client',
      rounds,
      goals: [valueAtMost(50_000)],
      ours: () => onCluster(1, (cluster) => idleHeap(cluster, clients)),
    },
    {
      name: 'over-delivery',
      unit: '% at 5 s',
      rounds,
      ours: () => onCluster(3, (cluster) => overDelivery(cluster, views / 3)),
    },
  ]
}

/**
 * Lasp's advertisement counter: one ad, a view every 10 s, and a limit of 180 views for each client, which
 * takes 30 minutes. A step stands for 10 s and waits until all online clients have synced, so the speed-up
 * saves no client message. Clients are online and offline for three minutes in turn. A node is killed halfway.
 */
async function traffic(cluster: LocalCluster, count: number, views: number): Promise<Figure> {
  const urls = urlsOf(cluster)
  const limit = await publish(urls, 'ad', count * views)
  const sockets: Socket[] = []
  const onSocket = (message: unknown) => void sockets.push((message as { socket: Socket }).socket)
  subscribe('net.client.socket', onSocket)
  const clients = await openClients(urls, count)
  let [shown, onlineSteps, linkBytes] = [0, 0, 0]
  for (let step = 0; clients.some((edge) => edge.read(Ads)?.has('ad')); step++) {
    verify('the ad is withdrawn in time', step < views + 4 * SPELL_STEPS, true)
    const isFatal = step === views / 2
    if (isFatal) linkBytes += await ask(urls[0], 'linkBytes')
    await Promise.all(
      clients.map(async (edge, i) => {
        if (!edge.read(Ads)?.has('ad')) return
        const isOnline = (step + i) % (2 * SPELL_STEPS) < SPELL_STEPS
        if (isOnline) edge.connect()
        else edge.disconnect()
        await view(edge, 'ad')
        shown++
        if (isFatal && i === count / 2) await cluster.fault('kill', 'node-1')
        if (!isOnline) return
        onlineSteps++
        await edge.whenSynced(WAIT)
      }),
    )
  }
  await finish(clients)
  unsubscribe('net.client.socket', onSocket)
  verify('the killed node', cluster.nodes[0]?.state, 'down')
  verify('every client socket was measured', sockets.length >= count, true)
  let counted = 0
  for (const url of urls.slice(1)) {
    verify('counted views', (counted = await ask(url, 'views/ad')), shown)
    linkBytes += await ask(url, 'linkBytes')
  }
  // Both directions, with HTTP upgrades and WebSocket framing, plus the heartbeats of the skipped time.
  const measured = sockets.reduce(
    (sum, socket) => sum + socket.bytesRead + (socket.bytesWritten || 0),
    0,
  )
  const clientBytes = measured + onlineSteps * HEARTBEAT_BYTES_PER_STEP
  return {
    value: (clientBytes + linkBytes) / 1e6,
    also: {
      'clients MB': clientBytes / 1e6,
      'between nodes MB': linkBytes / 1e6,
      shown,
      counted,
      connections: sockets.length,
      'over-delivery %': (100 * (shown - limit)) / limit,
    },
  }
}

/** Heap and buffers of a node for each client that has one subscription and has written one counter. */
async function idleHeap(cluster: LocalCluster, count: number): Promise<Figure> {
  const urls = urlsOf(cluster)
  await publish(urls, 'ad', 2 * count)
  const before = await ask(urls[0], 'heap')
  const clients = await openClients(urls, count)
  await Promise.all(clients.map((edge) => view(edge, 'ad').then(() => edge.whenSynced(WAIT))))
  const after = await ask(urls[0], 'heap')
  verify('connected clients', clients.filter(({ status }) => status === 'synced').length, count)
  verify('counted views', await ask(urls[0], 'views/ad'), count)
  await finish(clients)
  return (after - before) / count
}

/** 32 online clients for each sync interval, with a view every 10 s, at 100 times real speed. */
async function overDelivery(cluster: LocalCluster, views: number): Promise<Figure> {
  const urls = urlsOf(cluster)
  const percentAt = async (seconds: number) => {
    const [ad, intervalMs] = [`ad-${seconds}`, seconds * 10]
    const limit = await publish(urls, ad, 32 * views)
    const clients = await openClients(urls, 32, intervalMs)
    let shown = 0
    await Promise.all(
      clients.map(async (edge, i) => {
        await sleep((Math.max(intervalMs, 100) * i) / 32)
        while (edge.read(Ads)?.has(ad)) {
          verify('the ad is withdrawn in time', ++shown < 20 * limit, true)
          await Promise.all([view(edge, ad), sleep(100)])
        }
      }),
    )
    await finish(clients)
    verify('counted views', await ask(urls[0], `views/${ad}`), shown)
    return [`% at ${seconds} s`, (100 * (shown - limit)) / limit] as const
  }
  const [first, ...others] = await Promise.all([5, 30, 60, 120, 300].map(percentAt))
  return { value: first![1], also: Object.fromEntries(others) }
}

async function onCluster(nodes: number, run: (cluster: LocalCluster) => Promise<Figure>) {
  const data = mkdtempSync(join(tmpdir(), 'edge-bench-'))
  try {
    const cluster = await launch(join(import.meta.dirname, 'edge-app.ts'), { nodes, port: 0, data })
    try {
      return await run(cluster)
    } finally {
      await cluster.stop()
    }
  } finally {
    rmSync(data, { recursive: true })
  }
}

function openClients(urls: string[], length: number, syncIntervalMs?: number) {
  return Promise.all(
    Array.from({ length }, async () => {
      const edge = await openEdge(urls, { storage: memoryStorage(), syncIntervalMs })
      edge.subscribe(Ads)
      await edge.whenSynced(WAIT)
      return edge
    }),
  )
}

async function finish(clients: Edge[]) {
  for (const edge of clients) edge.connect()
  await Promise.all(clients.map((edge) => edge.whenSynced(WAIT).then(() => edge.close())))
}

async function publish(urls: string[], ad: string, limit: number) {
  for (const url of urls) await ask(url, `publish/${ad}/${limit}`)
  return limit
}

const urlsOf = ({ nodes }: LocalCluster) => nodes.map(({ url }) => url!)
const view = (edge: Edge, ad: string) => edge.update(viewsOf(ad), (views) => views.increment())
const ask = async (url: string | undefined, route: string) =>
  Number(await (await fetch(`${url}/${route}`)).text())

const WAIT = { timeoutMs: 60_000 }
const SPELL_STEPS = 18
/** A ping of 7 bytes and a pong of 3, every 15 s. */
const HEARTBEAT_BYTES_PER_STEP = (10 * 10) / 15
