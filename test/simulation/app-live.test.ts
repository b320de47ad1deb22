import { expect, it } from 'vitest'
import { simulateLive } from './app-live.ts'
import { HAS_USUAL_SEEDS } from './seeds.ts'

const SEEDS = 12
/** The default seeds must reach each of these, or the checks would pass for want of anything to check. */
const SITUATIONS = [
  'call confirmed',
  'call sent again',
  'call ended its own access',
  'call FORBIDDEN',
  'call UNAUTHENTICATED',
  'query',
  'query beside a newer execution',
  'query FORBIDDEN',
  'deposed owner was asked',
  'watcher skipped',
  'watcher got the next version',
  'own FORBIDDEN',
  'follow got an entry',
  'follower resumed',
  'follow FORBIDDEN',
  'follow STREAM_TRIMMED',
  'follow STREAM_RESET',
  'read got an entry',
  'presence changed',
  'subscription lasted',
  'write of several calls',
  'revocation undone in its write',
  'reply to a write lost',
  'feed request lost',
  'feed update lost',
  'graceful restart',
  'token renewed',
  'closed: the token is missing, wrong or expired',
]
/** Required of 1,000 seeds. */
const RARE_SITUATIONS = [
  'socket full',
  'read FORBIDDEN',
  'write Conflict',
  'write Fenced',
  'closed: the caller has changed',
  'closed: the client did not reply to a ping',
]

const { TROUPE_SEEDS } = process.env
const seeds = Number(TROUPE_SEEDS ?? SEEDS)

it(
  'under faults, WebSocket clients see only data that is committed, current and authorized for them',
  async () => {
    const reached = await simulateLive({ seeds })
    if (TROUPE_SEEDS !== undefined) console.log(reached)
    if (!HAS_USUAL_SEEDS || seeds < SEEDS) return
    const required = seeds < 1_000 ? SITUATIONS : [...SITUATIONS, ...RARE_SITUATIONS]
    expect(required.filter((situation) => !(situation in reached))).toEqual([])
  },
  1_500_000 + 5_000 * seeds,
)
