import {
  type ActorRef,
  ActorSystem,
  askAgain,
  Behaviors,
  request,
  Routers,
  Topic,
} from '@troupe/actor'
import type { SystemCore } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { sleep } from './sleep.ts'

type Job = { name: string; ms?: number; data?: unknown; replyTo?: ActorRef<string> }

/** A worker takes `ms` for a job. It replies with the job's name, except to the first `silent`. */
function setUp() {
  const kit = ActorTestKit.create()
  const { attempts } = (kit.system as SystemCore).dispatcher
  const ran: string[] = []
  const behavior = Behaviors.receive<Job>(async ({ name, ms = 1, replyTo }) => {
    const isSilent = name === 'silent' && !ran.includes(name)
    ran.push(name)
    await sleep(kit.system, ms)
    if (!isSilent) replyTo?.tell(name)
    return Behaviors.same
  })
  const busy = (ms: number, ref = kit.spawn(behavior)) => (ref.tell({ name: 'busy', ms }), ref)
  async function outcome(asked: Promise<unknown>) {
    const settled = asked.catch(({ code, message }) => `${code}: ${message}`)
    await kit.clock.advance(5_000)
    expect([attempts.waitingCount, attempts.retriedRequestCount]).toEqual([0, 0])
    return await settled
  }
  return { kit, attempts, ran, behavior, busy, outcome }
}

const thrice = { timeoutMs: 100, attempts: 3 }
const soon = { timeoutMs: 1_000, startWithinMs: 50 }

describe("a request's retry that is queued in the target's mailbox", () => {
  it("is skipped once the first attempt has been handled, and the caller gets that attempt's reply without waiting for other messages", async () => {
    const { kit, attempts, ran, busy, outcome } = setUp()
    const worker = busy(250)
    const asked = request(worker, { name: 'job', data: {} }, thrice)
    busy(1_000, worker)
    expect(await outcome(asked)).toBe('job')
    expect(ran).toEqual(['busy', 'job', 'busy'])
    expect(attempts.skippedRetryCount).toBe(2)
    // Only the reply to the first attempt is late.
    expect([...kit.system.deadLetters.counts]).toEqual([['LateReply', 1]])
  })

  it('is handled if the first attempt sent no reply, and a further retry is then skipped', async () => {
    const { ran, busy, outcome } = setUp()
    expect(await outcome(request(busy(250), { name: 'silent' }, thrice))).toBe('silent')
    expect(ran).toEqual(['busy', 'silent', 'silent'])
  })

  it.each([
    [true, ['job', 'busy']],
    [false, ['job', 'job']],
  ])(
    'is skipped, if it arrived while the first attempt ran, only when other messages are ahead of it (backlog: %s, handled: %j)',
    async (backlog, runs) => {
      const { kit, ran, behavior, busy, outcome } = setUp()
      const worker = kit.spawn(behavior)
      const asked = request(worker, { name: 'job', ms: 150 }, { ...thrice, attempts: 2 })
      if (backlog) busy(1, worker)
      await outcome(asked)
      expect(ran).toEqual(runs)
    },
  )

  it('is skipped by its pool routee if another routee has already replied to the first attempt', async () => {
    const { kit, ran, behavior, busy, outcome } = setUp()
    const pool = busy(900, busy(150, kit.spawn(Routers.pool(2, behavior))))
    expect(await outcome(request(pool, { name: 'job' }, thrice))).toBe('job')
    expect(ran).toEqual(['busy', 'busy', 'job'])
  })

  it("is handled instead of the first attempt if its pool routee becomes free before the first attempt's routee", async () => {
    const { kit, ran, behavior, busy, outcome } = setUp()
    const pool = busy(1, busy(900, kit.spawn(Routers.pool(2, behavior))))
    expect(await outcome(request(pool, { name: 'job' }, thrice))).toBe('job')
    expect(ran).toEqual(['busy', 'busy', 'job'])
  })

  it.each([2, 3, 4])(
    'does not prevent a round-robin pool of %i routees from recovering after an overload',
    async (size) => {
      const { kit, behavior, busy, outcome } = setUp()
      const pool = kit.spawn(Routers.pool(size, behavior))
      for (let i = 0; i < size; i++) busy(1_000, pool)
      const asked = []
      for (let i = 0; i < 400; i++) {
        asked.push(request(pool, { name: 'job', ms: 7 * size }, thrice).catch(() => 'failed'))
        await kit.clock.advance(12)
      }
      expect(await outcome(Promise.all(asked.slice(-50)))).toEqual(Array(50).fill('job'))
    },
  )

  it('leaves no tracking state behind when a full mailbox drops it, and the request fails with OUTCOME_UNKNOWN', async () => {
    const { kit, behavior, busy, outcome } = setUp()
    const worker = busy(900, kit.spawn(behavior, 'worker', { mailboxCapacity: 2 }))
    expect(await outcome(request(worker, { name: 'job' }, thrice))).toMatch(
      /^OUTCOME_UNKNOWN.*is full/,
    )
  })

  let count = 0
  const list: number[] = []
  it.each([
    ['equal primitives', () => NaN, 1],
    ['a changing primitive', () => count++, 3],
    ['an object', () => list, 3],
  ])(
    "is skipped under askAgain only if its message's fields are primitives equal to those of the first attempt: %s",
    async (_, data, runs) => {
      const { ran, busy, outcome } = setUp()
      const create = (replyTo: ActorRef<string>) => ({ name: 'job', data: data(), replyTo })
      expect(await outcome(askAgain(busy(250), create, thrice))).toBe('job')
      expect(ran).toHaveLength(1 + runs)
    },
  )
})

describe('startWithinMs', () => {
  it('expires a request that waits too long in the mailbox, and counts it without creating a dead letter', async () => {
    const { kit, attempts, ran, busy, outcome } = setUp()
    const asked = request(busy(100), { name: 'job' }, soon)
    expect(await outcome(asked)).toMatch(/^NOT_DELIVERED.*Expired.*startWithinMs/)
    expect([ran, attempts.expiredCount, kit.system.deadLetters.counts.size]).toEqual([
      ['busy'],
      1,
      0,
    ])
  })

  it('also expires a request that waits behind a router, even if its reply ref field is not named replyTo', async () => {
    const { kit, behavior, busy, outcome } = setUp()
    const pool = busy(100, kit.spawn(Routers.pool(1, behavior)))
    expect(await outcome(pool.ask((data) => ({ name: 'job', data }), soon))).toMatch(/Expired/)
  })

  it("also expires a request in a plain actor system, which lacks the test kit's message inspection", async () => {
    const { kit, behavior, busy, outcome } = setUp()
    const { platform, log: logger } = kit.system
    const system = ActorSystem.create(Routers.pool(1, behavior), 'plain', { platform, logger })
    for (const ref of [system, system.systemActorOf(behavior, 'worker')])
      expect(await outcome(request(busy(100, ref), { name: 'job' }, soon))).toMatch(/Expired/)
  })

  it('makes the request fail with OUTCOME_UNKNOWN if a retry expires after an earlier attempt may have run', async () => {
    const { kit, ran, behavior, outcome } = setUp()
    const options = { timeoutMs: 100, attempts: 2, startWithinMs: 20 }
    const asked = request(kit.spawn(behavior), { name: 'silent', ms: 150 }, options)
    expect(await outcome(asked)).toMatch(/^OUTCOME_UNKNOWN/)
    expect(ran).toEqual(['silent'])
  })

  it('does not expire a request that an actor has forwarded', async () => {
    const { kit, busy, outcome } = setUp()
    const worker = busy(100)
    const front = kit.spawn(Behaviors.receive<Job>((job) => (worker.tell(job), Behaviors.same)))
    expect(await outcome(request(front, { name: 'job' }, soon))).toBe('job')
  })

  it('does not expire a request that a router has broadcast', async () => {
    const { kit, ran, behavior, busy, outcome } = setUp()
    const pool = kit.spawn(Routers.pool(2, behavior, { broadcast: ({ name }) => name === 'job' }))
    expect(await outcome(request(busy(200, busy(100, pool)), { name: 'job' }, soon))).toBe('job')
    expect(ran).toEqual(['busy', 'busy', 'job', 'job'])
  })

  it('does not expire a request whose reply ref is nested inside another object of the message', async () => {
    const { kit, busy, outcome } = setUp()
    const topic = kit.spawn(Topic.create<Job>('jobs'))
    topic.tell({ type: 'Subscribe', subscriber: busy(100) })
    await kit.settle()
    const asked = topic.ask<string>(
      (replyTo) => ({ type: 'Publish', message: { name: 'job', replyTo } }),
      soon,
    )
    expect(await outcome(asked)).toBe('job')
  })

  it.each([0, -1, NaN, '500', null])(
    'rejects the invalid value %j with an error that names the option, and sends nothing',
    async (value) => {
      const { ran, busy, outcome } = setUp()
      const asked = request(busy(1), { name: 'job' }, { ...thrice, startWithinMs: value as number })
      expect(await outcome(asked)).toMatch(/startWithinMs must be a number/)
      expect(ran).toEqual(['busy'])
    },
  )
})
