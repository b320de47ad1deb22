/** Releases that differ only in a helper of an index and a tag follow each other under faults, with writes between. */
import type { SimulateAppOptions } from 'troupe/test'
import { expect } from 'vitest'
import { audited, largeOrders, ordersAbove, placeOrders } from '../troupe/app/audited-orders.ts'
import { complaints } from '../troupe/app/watched-store.ts'
import { simulateBoth } from './simulate-both.ts'

/** More than one page, so that an audit can be interrupted. */
const ORDERS = 300
const LIMITS = [100, 150, 200]
const KINDS = ['deploy', 'rollback', 'canary', 'brief canary', 'crash', 'full restart', 'faults']

/** Resolves with how often each situation was reached. */
export async function simulateAudits(options: SimulateAppOptions) {
  const reached: Record<string, number> = {}
  const count = (situation: string) => void (reached[situation] = (reached[situation] ?? 0) + 1)
  const releases = LIMITS.map((limit) => ordersAbove(limit))
  const fixed = { name: 'index entries and tags follow the code', logger: complaints().logger }
  await simulateBoth(releases[0]!, { ...fixed, ...options }, async (t) => {
    const { random, nodes } = t
    const cents = Array.from({ length: ORDERS }, (_, i) => i + 1)
    /** The release of each node. */
    const running = nodes.map(() => 0)
    const isPending = () => audited(nodes, 'pending') > 0
    const isSettled = () =>
      nodes.every(({ isRunning }) => isRunning) &&
      nodes.every(({ cluster }) => {
        const uids = cluster.state.members.map(({ node, status }) => status === 'Up' && node.uid)
        return uids.length === nodes.length && nodes.every((n) => uids.includes(n.cluster.self.uid))
      })

    const deploy = async (release: number, chosen: readonly number[]) => {
      await t.deploy(releases[release]!, { nodes: chosen.map((i) => nodes[i]!.name) })
      for (const i of chosen) running[i] = release
    }
    const write = () =>
      Promise.all(
        [...new Set(Array.from({ length: 20 }, () => random.below(ORDERS)))].map((i) =>
          t.client.order(`o${i}`, { timeout: '5m' }).place((cents[i] = random.below(ORDERS))),
        ),
      )

    /** If one release runs and no node reports a pending audit, nothing may be stale. */
    const check = async () => {
      if (new Set(running).size > 1 || !isSettled() || isPending()) return false
      const found = await largeOrders(t.client)
      if (!isSettled() || isPending()) return false
      const large = cents.flatMap((each, i) => (each > LIMITS[running[0]!]! ? `o${i}` : [])).sort()
      expect(found).toEqual([large, large])
      return true
    }

    /** An audit ends, even between two releases, and then stays at rest. */
    const rest = async () => {
      await t.clock.until(() => isSettled() && !isPending(), '30m', 'the end of the audit')
      await t.clock.advance('5s')
      await t.clock.until(() => isSettled() && !isPending(), '30m', 'the end of the audit')
      if (audited(nodes, 'renewed_total') > 0) count('renewed')
      const checked = audited(nodes, 'checked_total')
      await t.clock.advance('15s')
      expect(audited(nodes, 'checked_total')).toBe(checked)
      count(new Set(running).size > 1 ? 'rested in a canary' : 'rested')
    }

    await placeOrders(t.client, ORDERS)
    const steps = Array.from({ length: 6 }, () => ({
      kind: KINDS[random.below(KINDS.length)]!,
      ahead: 1 + random.below(releases.length - 1),
      node: random.below(nodes.length),
      // A slow store stretches an audit, so that the next step meets it.
      delayMs: random.below(2) * 400,
      seconds: random.below(12),
      rests: random.below(3) === 0,
    }))
    for (const { kind, ahead, node, delayMs, seconds, rests } of t.workload('steps', steps)) {
      const before = running[node]!
      const release = (before + ahead) % releases.length
      if (audited(nodes, 'checked_total') % ORDERS > 0 && isPending()) count('interrupted')
      count(kind)
      if (kind === 'deploy' || kind === 'rollback') await deploy(release, [...running.keys()])
      else if (kind === 'crash') await nodes[node]!.restart()
      else if (kind === 'full restart') await t.restart()
      else if (kind === 'faults') await t.faults({ duration: '20s' })
      else await deploy(release, [node])
      await write()
      if (kind === 'rollback') await deploy(before, [...running.keys()])
      if (kind === 'brief canary') await deploy(before, [node])
      t.store.delay(delayMs)
      for (let second = 0; second < seconds; second++) {
        if (await check()) count('checked')
        await t.clock.advance('1s')
      }
      t.store.heal()
      if (rests || kind === 'canary') await rest().then(check)
    }

    const others = [...running.keys()].filter((i) => running[i] !== running[0])
    if (others.length > 0) await deploy(running[0]!, others)
    await rest()
    expect(await check()).toBe(true)
  })
  return reached
}
