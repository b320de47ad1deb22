import type { ActorSystem } from '@troupe/actor'
import { timerTask } from '@troupe/actor/spi'
import { clusterError } from '../errors.ts'
import { isAddress } from '../node-address.ts'
import { ContactPoints } from './contact-points.ts'
import type { Discovery } from './discovery.ts'
import { type Addresses, withIpv6 } from './dual-stack.ts'

/** Options of {@link bootstrapSeeds}. Times are in milliseconds. */
export interface BootstrapOptions {
  /** The minimum number of addresses. Default 2: the first node must not form a cluster alone. */
  readonly requiredContactPoints?: number
  /** How long the addresses must stay unchanged. Default 5 s. */
  readonly stableMs?: number
  /** The interval between lookups. Default 1 s. */
  readonly intervalMs?: number
  /** The timeout of one lookup. Default 3 s. */
  readonly lookupTimeoutMs?: number
  /** The overall timeout (JOIN_TIMED_OUT). Default 2 min. */
  readonly timeoutMs?: number
}

/**
 * Repeats the lookup until it finds enough addresses and they are stable. Returns them as seeds for `Cluster.start`,
 * lowest first. The node then joins any seed's existing cluster; if there is none, the lowest address forms one.
 */
export async function bootstrapSeeds(
  system: ActorSystem,
  discovery: Discovery,
  options: BootstrapOptions = {},
): Promise<readonly string[]> {
  const { requiredContactPoints = 2, stableMs = 5_000, intervalMs = 1_000 } = options
  const { lookupTimeoutMs = LOOKUP_TIMEOUT_MS, timeoutMs = 120_000 } = options
  for (const [name, value] of Object.entries({ requiredContactPoints, intervalMs, timeoutMs })) {
    if (!(value > 0)) throw clusterError('INVALID_SETTING', `${name} must be > 0, got ${value}`)
  }
  const { clock } = system.platform
  const contacts = new ContactPoints({ requiredContactPoints, stableMs })
  const start = clock.monotonicMs()
  const { subject = '' } = discovery
  let failure = ''
  while (clock.monotonicMs() - start < timeoutMs) {
    const addresses = await lookupWithTimeout(system, discovery, lookupTimeoutMs)
    if (typeof addresses === 'string') {
      failure = addresses
      system.log.warn({ failure, subject }, 'seed discovery failed; retrying')
    } else {
      failure = ''
      const seeds = contacts.onLookupResult(addresses, clock.monotonicMs())
      if (seeds !== undefined) return withIpv6(seeds, addresses.ipv6)
    }
    await sleep(system, intervalMs)
  }
  const { addresses: known } = contacts
  const shown = known.slice(0, SHOWN_MAX).join(', ') + (known.length > SHOWN_MAX ? ', …' : '')
  throw clusterError(
    'JOIN_TIMED_OUT',
    `found ${known.length} nodes${shown && ` (${shown})`}${subject && ` by ${subject}`}, needed ${requiredContactPoints} that stay the same for ${stableMs} ms, ` +
      `within ${timeoutMs} ms${failure === '' ? '' : `; the last lookup failed: ${failure}`}`,
  )
}

/** Appends the discovered addresses to `seeds`, so the first seed, which may form a cluster, is unchanged. */
export async function withMoreSeeds(
  system: ActorSystem,
  seeds: readonly string[],
  discovery: Discovery,
): Promise<readonly string[]> {
  const found = await lookupWithTimeout(system, discovery, LOOKUP_TIMEOUT_MS)
  if (typeof found !== 'string') return [...seeds, ...found.filter(isAddress)]
  const fields = { failure: found, subject: discovery.subject }
  system.log.warn(fields, 'seed discovery failed; continuing with the known seeds')
  return seeds
}

/** Resolves with a lookup's addresses, or its failure message. */
function lookupWithTimeout(
  system: ActorSystem,
  discovery: Discovery,
  timeoutMs: number,
): Promise<Addresses | string> {
  return new Promise((resolve) => {
    const { timers } = system.platform
    const timer = timerTask(() => resolve(`no response within ${timeoutMs} ms`))
    timers.start(timer, timeoutMs)
    const settle = (result: readonly string[] | string): void => {
      timers.cancel(timer)
      resolve(result)
    }
    // Turns a synchronous throw into a rejection.
    const lookup = async (): Promise<readonly string[]> => discovery.lookup()
    lookup().then(settle, (error: unknown) => settle(String(error)))
  })
}

function sleep({ platform }: ActorSystem, ms: number): Promise<void> {
  return new Promise((resolve) => platform.timers.start(timerTask(resolve), ms))
}

const LOOKUP_TIMEOUT_MS = 3_000
const SHOWN_MAX = 5
