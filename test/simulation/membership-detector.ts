import { KeyedRandom } from '../../packages/testkit/src/keyed-random.ts'
import { Heartbeats } from '../../packages/cluster/src/failure-detection/heartbeats.ts'
import type { UniqueAddress } from '../../packages/cluster/src/node-address.ts'

/**
 * Heartbeats of `count` nodes over links that behave like TCP on a net that loses a fifth of all packets,
 * in processes that stand still for up to two seconds: whoever is called unreachable is so falsely.
 * Monotonic clocks do not jump, so jumps of wall clocks have nothing to act on here.
 */
export function falseSuspicions(seed: number, virtualHours: number, count = 10): number {
  const random = new KeyedRandom(seed)
  const nodes = Array.from({ length: count }, (_, i) => ({ address: `n${i}:1`, uid: `uid-${i}` }))
  let suspicions = 0
  for (const self of nodes) suspicions += observe(random, self, nodes, virtualHours)
  return suspicions
}

function observe(
  random: KeyedRandom,
  self: UniqueAddress,
  nodes: readonly UniqueAddress[],
  virtualHours: number,
): number {
  const heartbeats = new Heartbeats(self, SETTINGS)
  heartbeats.onMembersChanged(nodes, new Set(), 0)
  /** What is under way, and the moment before which nothing later on the same link arrives. */
  const underWay: { readonly from: UniqueAddress; readonly at: number }[] = []
  const lastOn = new Map<string, number>()
  let suspicions = 0
  let now = 0
  while (now < virtualHours * HOUR_MS) {
    now += INTERVAL_MS
    // Now and then this process stands still; timers run before what has arrived meanwhile.
    if (random.next() < STALL_CHANCE) now += random.next() * STALL_MS_MAX
    for (const node of heartbeats.tick(now).to) {
      const arrivesAt = now + delayMs(random) + delayMs(random) + peerStallMs(random)
      const at = Math.max(arrivesAt, lastOn.get(node.uid) ?? 0)
      lastOn.set(node.uid, at)
      underWay.push({ from: node, at })
    }
    suspicions += heartbeats
      .takeReachabilityChanges(now)
      .filter(({ isReachable }) => !isReachable).length
    const arrived = underWay.filter(({ at }) => at <= now + INTERVAL_MS).sort((a, b) => a.at - b.at)
    for (const { from, at } of arrived) heartbeats.onHeartbeatReply(from, Math.max(at, now))
    const left = underWay.filter(({ at }) => at > now + INTERVAL_MS)
    underWay.splice(0, underWay.length, ...left)
  }
  return suspicions
}

/**
 * One way. A lost packet is sent again after 200 ms, and then every 400 ms: later packets of the same link
 * (heartbeats of both directions, gossip) are acknowledged meanwhile, which tells the sender what is missing.
 */
function delayMs(random: KeyedRandom): number {
  let delay = 1 + 4 * random.next()
  for (let wait = 200; random.next() < LOSS; wait = RESEND_MS_MAX) delay += wait
  return delay
}

function peerStallMs(random: KeyedRandom): number {
  return random.next() < STALL_CHANCE ? random.next() * STALL_MS_MAX : 0
}

const SETTINGS = {
  phiThreshold: 8,
  acceptablePauseMs: 4_000,
  heartbeatIntervalMs: 1_000,
  monitoredBy: 9,
}
const INTERVAL_MS = 1_000
const HOUR_MS = 3_600_000
const RESEND_MS_MAX = 400
const LOSS = 0.2
const STALL_CHANCE = 0.01
const STALL_MS_MAX = 2_000
