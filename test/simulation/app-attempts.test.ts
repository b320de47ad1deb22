import type { SystemCore } from '@troupe/actor/spi'
import { actor, defineApp, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'
import { expect, it, onTestFinished, vi } from 'vitest'
import { simulateApp } from '../kits/simulator.ts'
import { seeds } from './seeds.ts'

type Job = { type: 'Job'; id: number; ms: number; replyTo: ActorRef<number> }

interface Request {
  /** What its first run does. Later ones reply. */
  readonly fault: 'None' | 'Throw' | 'LostReply'
  readonly attempts: number
  readonly expires: boolean
  runs: number
  hasReplied: boolean
  outcome?: unknown
  problem?: string
}

let requests: Request[] = []

/** Resolves with the function that replies. */
async function work({ id, ms, replyTo }: Job) {
  const record = requests[id]!
  const fault = ++record.runs === 1 ? record.fault : 'None'
  await new Promise((resolve) => setTimeout(resolve, ms))
  if (fault === 'Throw') throw new Error('a failing job')
  return () => {
    if (fault === 'LostReply') return
    record.hasReplied = true
    replyTo.tell(id)
  }
}

const worker = () => Behaviors.receive<Job>(async (job) => ((await work(job))(), Behaviors.same))
const sharded = EntityType.create('sharded', worker)
const stored = EntityType.create('stored', ({ id, epoch }) =>
  DurableState.behavior<Job, number>({
    id: `stored|${id}`,
    epoch,
    empty: 0,
    onCommand: async (count, job) => Effect.persist(count + 1, await work(job)),
  }),
)
const [Local, Single] = [actor('local', worker), actor('single', worker, { singleton: true })]
const app = defineApp({ name: 'shop', entities: { sharded, stored }, actors: [Local, Single] })

function problemOf({ outcome, runs, attempts, expires, hasReplied, problem }: Request, id: number) {
  if (runs > attempts) return 'ran more often than it was sent'
  if (expires && outcome === 'Expired' && runs > 0) return 'was reported as expired, and has run'
  if (typeof outcome === 'number' && (outcome !== id || !hasReplied)) return 'got a foreign reply'
  return problem
}

it("under faults and handoffs, an actor skips a request's attempt only if the request has expired or already has a reply", async () => {
  const seen = { Expired: 0, AlreadyAnswered: 0 }
  function skipped(_cell: unknown, job: unknown, _carried: unknown, reason: string) {
    const record = requests[(job as Job).id]!
    seen[reason as keyof typeof seen]++
    if (!(reason === 'Expired' ? record.expires : record.hasReplied))
      record.problem = `was skipped as ${reason}`
  }
  onTestFinished(() => void vi.restoreAllMocks())
  const logger = { trace() {}, debug() {}, info() {}, warn() {}, error() {}, child: () => logger }
  const options = { name: 'attempts', arbiter: true, seeds: seeds(40), shrinkRunsMax: 0, logger }
  await simulateApp(app, { ...options, strict: false }, async (t) => {
    requests = []
    const taps = Object.getPrototypeOf((t.nodes[0].system as SystemCore).tap) as NonNullable<
      SystemCore['tap']
    >
    vi.spyOn(taps, 'onRequestSkipped').mockImplementation(skipped).mockClear()
    t.always('each request has a possible history', () => {
      const id = requests.findIndex(problemOf)
      if (id >= 0) throw new Error(`request ${id} ${problemOf(requests[id]!, id)}`)
    })
    const pick = <T>(all: readonly T[]) => all[t.random.below(all.length)]!
    function send() {
      const node = pick(t.nodes)
      if (!node.isRunning) return
      const here = { system: node.system }
      const record: Request = {
        fault: pick(['None', 'None', 'None', 'None', 'Throw', 'LostReply'] as const),
        attempts: pick([1, 3, 3]),
        expires: pick([true, false]),
        runs: 0,
        hasReplied: false,
      }
      const ref = pick([
        refOf(here, Local),
        refOf(here, Single),
        refOf(here, sharded, 'a'),
        refOf(here, stored, 'a'),
      ])
      const job = { type: 'Job', id: requests.push(record) - 1, ms: pick([1, 100, 1_500]) } as const
      const startWithinMs = record.expires ? pick([100, 1_500]) : undefined
      request(ref, job, { timeoutMs: 1_000, attempts: record.attempts, startWithinMs }).then(
        (reply) => (record.outcome = reply),
        ({ code, message }) =>
          (record.outcome = code === 'NOT_DELIVERED' && /Expired/.test(message) ? 'Expired' : code),
      )
    }
    async function load(seconds: number) {
      for (let i = 0; i < seconds * 5; i++) await t.clock.advance(200).then(send)
    }
    async function expectNothingKept() {
      for (let i = 0; i < 3; i++) await t.clock.advance('1m')
      for (const { system } of t.nodes) {
        const { waitingCount: waiting, retriedRequestCount: repeated } = (system as SystemCore)
          .dispatcher.attempts
        expect({ waiting, repeated }).toEqual({ waiting: 0, repeated: 0 })
      }
    }

    await Promise.all([t.faults({ duration: '40s' }), load(40)])
    await expectNothingKept()
    await Promise.all([t.clock.advance('5s').then(() => t.deploy(app)), load(20)])
    await expectNothingKept()
  })
  expect(Math.min(seen.Expired, seen.AlreadyAnswered)).toBeGreaterThan(20)
})
