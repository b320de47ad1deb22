import type { App } from 'troupe'
import { type Edge, type EdgeStorage, memoryStorage, type OpenEdgeOptions } from 'troupe/edge'
import { testApp, type TestNode } from 'troupe/test'
import type { EdgePlatform } from '../../../packages/troupe/src/edge/client/platform.ts'
import { EdgeReplica } from '../../../packages/troupe/src/edge/client/replica.ts'
import { SavedState } from '../../../packages/troupe/src/edge/client/saved-state.ts'
import { Hub } from '../../../packages/troupe/src/server/edge/hub.ts'
import { Session } from '../../../packages/troupe/src/server/edge/session.ts'

const STEP_MS = 10

/** An app on three nodes and its edge clients, on virtual time. Only the sockets are simulated. */
export async function startField(app: App, seed = 1) {
  const cluster = await testApp(app, { seed })
  const edge = app.edge!
  const timers = new Set<{ at: number; callback: () => void }>()
  const hubs = new WeakMap<object, Hub>()
  const net = { bytesDown: 0, dials: [] as number[], isSilent: false }
  let [now, ids, state] = [0, 0, seed * 7_919]
  const random = () => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647

  function after(delayMs: number, callback: () => void) {
    const timer = { at: now + delayMs, callback }
    timers.add(timer)
    return () => void timers.delete(timer)
  }

  async function advance(ms: number) {
    for (const end = now + ms; now < end;) {
      await cluster.clock.advance(STEP_MS)
      now += STEP_MS
      for (const timer of timers) if (timer.at <= now && timers.delete(timer)) timer.callback()
    }
  }

  async function run<T>(promise: Promise<T>) {
    const outcome: unknown[] = []
    void Promise.allSettled([promise]).then((settled) => outcome.push(settled))
    while (outcome.length === 0) await advance(STEP_MS)
    return promise
  }

  function hubOf({ system, data }: TestNode) {
    if (!hubs.has(system)) hubs.set(system, new Hub(system, data, edge, `hub${ids++}`))
    return hubs.get(system)!
  }

  const connect: EdgePlatform['connect'] = (name, events) => {
    net.dials.push(now)
    const node = cluster.nodes.find((each) => each.name === name)!
    const systemNow = () => {
      try {
        return node.system
      } catch {
        return undefined
      }
    }
    const system = systemNow()
    const isUp = () => system !== undefined && system === systemNow()
    const carry = (deliver: () => void) => void after(1, () => isUp() && !net.isSilent && deliver())
    const session =
      system &&
      new Session(hubOf(node), {
        authorize: (token) => edge.authorize({ token, request: undefined as never }, node as never),
        send: (frame, onSent) =>
          carry(() => {
            net.bytesDown += frame.length
            events.frame(frame)
            onSent()
          }),
        close: (code, reason) => carry(() => events.close(code, reason)),
      })
    let stopWatching = after(1, function watch() {
      if (isUp()) stopWatching = after(100, watch)
      else events.close(1006, 'connection reset')
    })
    carry(() => events.open())
    return {
      send: (frame) => carry(() => session?.receive(frame as Uint8Array)),
      close() {
        stopWatching()
        carry(() => session?.release())
      },
    }
  }

  async function client({
    storage = memoryStorage(),
    nodes = ['a', 'b', 'c'],
    ...options
  }: Omit<OpenEdgeOptions, 'storage'> & { storage?: EdgeStorage; nodes?: string[] } = {}) {
    const platform = { after, elapsed: () => now, random, connect, secret: () => `secret-${ids++}` }
    const errors: unknown[] = []
    const saved = await SavedState.load(storage, 'the storage', platform)
    const onError = (error: unknown) => void errors.push(error)
    return Object.assign(new EdgeReplica(nodes, { onError, ...options }, saved, platform) as Edge, {
      errors,
    })
  }

  await cluster.run(
    Promise.all(cluster.nodes.map(({ data }) => data.whenComplete({ timeoutMs: 10_000 }))),
  )
  return {
    cluster,
    net,
    random,
    after,
    advance,
    run,
    client,
    hubOf,
    [Symbol.asyncDispose]: () => cluster.stop(),
  }
}

/** Storage whose records a test can read, replace and clear. */
export function openStorage(records = new Map<string, Uint8Array>()) {
  const storage: EdgeStorage & { records: typeof records; isFull: boolean } = {
    records,
    isFull: false,
    async update(record, change) {
      const changed = change(records.get(record))
      if (changed && storage.isFull) throw new Error('quota exceeded')
      if (changed) records.set(record, changed)
    },
  }
  return storage
}
