// The load: a closed loop on each connection.
import { setTimeout as sleep } from 'node:timers/promises'
import { httpConnection } from './http-connection.mjs'

const SILENCE_MS = 20_000

/** The callers of a side with its own `call` share one client, as in a service. It needs no closing. */
const clientConnection = ({ call }) => ({ call, close: () => {} })

/**
 * Runs `step(call, i)` on each connection, one after the other, until `count` steps have begun or `ms` have passed.
 * The time includes the wait for the last replies.
 */
export async function drive(side, { connections = 64, count = Infinity, ms = Infinity }, step) {
  const all = []
  let watchdog
  try {
    while (all.length < Math.min(connections, count))
      all.push(side.call ? clientConnection(side) : await httpConnection(side, all.length))
    const times = []
    let begun = 0
    watchdog = setTimeout(() => all.forEach(({ close }) => close()), SILENCE_MS)
    const ownCpuBefore = process.cpuUsage()
    const [cpuBefore, start] = [side.stage.cpuMs, performance.now()]
    await Promise.all(
      all.map(async (connection) => {
        async function call(type, id, method, argument = 0, key) {
          const result = await connection.call(type, id, method, argument, key)
          watchdog.refresh()
          return result
        }
        for (let now = start; begun < count && now - start < ms;) {
          const before = now
          await step(call, begun++)
          times.push((now = performance.now()) - before)
        }
      }),
    )
    const result = {
      ops: begun,
      ms: performance.now() - start,
      cpuMs: side.stage.cpuMs - cpuBefore,
      times,
    }
    const { user, system } = process.cpuUsage(ownCpuBefore)
    return side.call ? { ...result, clientUs: (user + system) / begun } : result
  } finally {
    clearTimeout(watchdog)
    for (const { close } of all) close()
  }
}

/** Repeats `attempt` until it neither throws nor returns false. */
export async function until(stage, attempt, everyMs = 20) {
  for (const end = Date.now() + 60_000; ; await sleep(everyMs)) {
    const outcome = await attempt().catch((error) => error)
    if (outcome !== false && !(outcome instanceof Error)) return
    stage.checkAlive()
    if (Date.now() > end) throw outcome || new Error('not done within a minute')
  }
}
