// The serving thread. It runs no actor, and imports little, so that its heap stays small.
import { randomInt, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type MessagePort, parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads'
import { ScenarioClock } from '../../scenario-clock.ts'
import { type AdHost, AdHttp } from '../routes/ad-http.ts'
import { BeaconTokens } from '../routes/beacon-token.ts'
import { adListener, publicRoutes } from '../routes/public-routes.ts'
import { ServeCounters } from '../routes/serve-counters.ts'
import { SeededRandom } from '../sampling/random.ts'
import { Control } from '../table/shared-memory.ts'
import { AdRing } from './ad-ring.ts'
import type { FromThread, ThreadData, ToThread } from './serving-thread.ts'
import { ThreadPath } from './thread-path.ts'

const data = workerData as ThreadData
const { memory, updates } = data
const main = parentPort as MessagePort
const send = (message: FromThread): void => main.postMessage(message)
const ring = new AdRing(data.ring)
const clock = new ScenarioClock(data.origin)
// This offset converts `performance.now()` to the main thread's monotonic clock, which leases use. It is computed
// through `hrtime`, whose origin is the same on all threads.
const offsetMs = data.clockOffsetMs + Number(process.hrtime.bigint()) / 1e6 - performance.now()
const path = new ThreadPath({
  ...data.settings,
  memory,
  ring,
  random: new SeededRandom(randomInt(2 ** 47)),
  receive: () => receiveMessageOnPort(updates)?.message,
})
const host: AdHost = {
  counters: new ServeCounters(data.counters),
  usedBeacons: data.usedBeacons,
  get table() {
    return path.currentTable()
  },
  get isReady() {
    return memory.control[Control.isReady] === 1 && !path.isStalled(host.monotonicMs())
  },
  notReadyReason: () =>
    path.isStalled(host.monotonicMs())
      ? 'the main thread of the node is stalled'
      : 'the node is joining or leaving its cluster, or is cut off from it',
  monotonicMs: () => performance.now() + offsetMs,
  moment() {
    const wallMs = Date.now()
    return { monotonicMs: host.monotonicMs(), wallMs, clockMs: clock.at(wallMs) }
  },
  decide: (request, at) => path.decide(request, at),
  click(click) {
    if (Atomics.load(memory.control, Control.openClicks) >= OPEN_CLICKS_MAX)
      return host.counters.add('lostClicks')
    Atomics.add(memory.control, Control.openClicks, 1)
    send({ type: 'Click', click })
  },
}
const OPEN_CLICKS_MAX = 10_000

const listener = adListener(new AdHttp(host, new BeaconTokens(data.secret)), publicRoutes(host))
let isDraining = false
const timeouts = { requestTimeout: 60_000, keepAliveTimeout: data.keepAliveMs }
const server = createServer(timeouts, (request, response) => {
  // While draining, close connections so that clients reconnect to another node.
  if (isDraining) response.setHeader('connection', 'close')
  try {
    void listener(request, response)
  } catch (error) {
    const logId = randomUUID()
    send({ type: 'RequestFailed', logId, error })
    const message = `internal error; search the log for ${logId}`
    if (response.headersSent) response.destroy()
    else
      response
        .writeHead(500, { 'content-type': 'application/json' })
        .end(JSON.stringify({ error: { code: 'INTERNAL', message } }))
  }
})

updates.on('message', (update) => path.handle(update))
main.on('message', (message: ToThread) => {
  if (message === 'Listen') return void listen(data.host)
  isDraining = true
  if (message === 'Stop') server.close(() => process.exit())
})
// An empty ad decision serves as a heartbeat: it advances `ring.step`, which the main thread watches.
setInterval(() => {
  ring.beginDecision()
  ring.endDecision()
}, 1_000)

async function listen(address: string): Promise<void> {
  path.currentTable()
  try {
    await once(server.listen(data.port, address), 'listening')
  } catch (error) {
    const { code = '' } = error as NodeJS.ErrnoException
    // `::` means all addresses, also on a machine without IPv6.
    if (address === '::' && ['EAFNOSUPPORT', 'EADDRNOTAVAIL'].includes(code))
      return listen('0.0.0.0')
    throw error
  }
  // A failed accept, as when file descriptors run out, should warn rather than crash the thread.
  server.on('error', (error) => process.emitWarning(error))
  send({ type: 'Listening', port: (server.address() as AddressInfo).port })
}
