import { Behaviors, Routers, RoutingStrategy, SupervisorStrategy } from '@troupe/actor'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { blanks, type Job, received, sendOneByOne, work, worker } from './workers.ts'

const isStop = (message: Job): boolean => message.type === 'Stop'

describe('a pool router', () => {
  it('starts its routees, and routes messages to them round-robin', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const pool = kit.spawn(Routers.pool(3, worker(heard.ref)), 'pool')

    await sendOneByOne(kit, pool, blanks(7))

    expect(await received(heard, 7)).toBe('$a $b $c $a $b $c $a')
  })

  it('runs Behaviors.setup separately for each routee', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<number>()
    const counter = Behaviors.setup<'Count'>(() => {
      let count = 0
      return Behaviors.receive(() => {
        heard.ref.tell(++count)
        return Behaviors.same
      })
    })
    const pool = kit.spawn(Routers.pool(2, counter))

    for (let i = 0; i < 4; i++) pool.tell('Count')

    expect((await heard.receiveMessages(4)).toSorted((a, b) => a - b)).toEqual([1, 1, 2, 2])
  })

  it('removes a routee that stops, without skipping any remaining routee', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const pool = kit.spawn(Routers.pool(4, worker(heard.ref)))

    pool.tell(work())
    pool.tell({ type: 'Stop' })
    await kit.settle()
    await sendOneByOne(kit, pool, blanks(6))

    expect(await received(heard, 7)).toBe('$a $c $d $a $c $d $a')
    expect(kit.deadLetters).toEqual([])
  })

  it('restarts a routee that throws, which keeps its mailbox', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const pool = kit.spawn(Routers.pool(1, worker(heard.ref)))

    for (const job of [{ type: 'Fail' } as const, work('1'), work('2')]) pool.tell(job)

    expect(await received(heard, 2)).toBe('$a1 $a2')
  })

  it.each([
    ['stops it', SupervisorStrategy.stop],
    ['gives up', SupervisorStrategy.restart({ limit: 0 })],
  ])('does not replace a routee whose own supervisor %s', async (_, strategy) => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const pool = kit.spawn(
      Routers.pool(2, Behaviors.supervise(worker(heard.ref)).onFailure(strategy)),
    )

    pool.tell({ type: 'Fail' })
    await kit.settle()
    await sendOneByOne(kit, pool, blanks(3))

    expect(await received(heard, 3)).toBe('$b $b $b')
  })

  it('keeps a routee that is restarted by its own supervisor', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const supervised = Behaviors.supervise(worker(heard.ref)).onFailure(
      SupervisorStrategy.restart(),
    )
    const pool = kit.spawn(Routers.pool(2, supervised))

    pool.tell({ type: 'Fail' })
    await kit.settle()
    await sendOneByOne(kit, pool, blanks(4))

    expect(await received(heard, 4)).toBe('$b $a $b $a')
  })

  it('stops when its last routee has stopped, and not before', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const pool = kit.spawn(Routers.pool(2, worker(heard.ref)))

    pool.tell({ type: 'Stop' })
    await kit.settle()
    pool.tell(work())
    expect(await heard.expectMessage()).toBe('$b')
    pool.tell({ type: 'Stop' })

    await heard.expectTerminated(pool)
  })

  it('stops its routees when it is stopped', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const stopped: string[] = []
    const routee = Behaviors.receiveSignal<Job>((signal, context) => {
      if (signal.type === 'PostStop') stopped.push(context.self.path)
      return Behaviors.same
    })
    const pool = kit.spawn(Routers.pool(3, routee), 'pool')
    await kit.settle()

    await kit.stop(pool)

    expect(stopped.toSorted()).toEqual(['/user/pool/$a', '/user/pool/$b', '/user/pool/$c'])
    await heard.expectNoMessage()
  })

  it('sends a message to all routees if it matches the broadcast predicate, and otherwise to one routee', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const pool = kit.spawn(
      Routers.pool(3, worker(heard.ref), {
        broadcast: (message) => message.type === 'Work' && message.key === '!',
      }),
    )

    await sendOneByOne(kit, pool, ['1', '!', '2'])

    expect(await received(heard, 5)).toBe('$a1 $a! $b! $c! $b2')
  })

  it('stops when a broadcast message stops all routees', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const pool = kit.spawn(Routers.pool(3, worker(heard.ref), { broadcast: isStop }))

    pool.tell({ type: 'Stop' })

    await heard.expectTerminated(pool)
  })

  it('forwards an ask to a routee, which replies directly to the caller', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const pool = kit.spawn(Routers.pool(2, worker(heard.ref)))
    const who = () =>
      pool.ask<string>((replyTo) => ({ type: 'WhoAreYou', replyTo }), { timeoutMs: 1_000 })

    expect([await who(), await who(), await who()]).toEqual(['$a', '$b', '$a'])
  })

  it('applies the mailbox capacity in routeeOptions to its routees', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const routeeOptions = { mailboxCapacity: 2 }
    const pool = kit.spawn(Routers.pool(1, worker(heard.ref), { routeeOptions }))

    for (const key of blanks(5)) pool.tell(work(key))

    expect(await received(heard, 2)).toBe('$a $a')
    expect(kit.deadLetters.map(({ reason }) => reason)).toEqual(Array(3).fill('MailboxFull'))
  })

  it('rejects a size that is not a positive integer', () => {
    for (const size of [0, -1, 1.5, Number.NaN])
      expect(() => Routers.pool(size, Behaviors.ignore)).toThrow(`got ${size}`)
  })

  it('spawns new routees when it is restarted', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const select = ({ type }: Job) => {
      if (type === 'Fail') throw new Error('no routee')
      return 0
    }
    const strategy = { create: () => ({ update() {}, select }) }
    const pool = Routers.pool(2, worker(heard.ref), { strategy, broadcast: isStop })
    const router = kit.spawn(Behaviors.supervise(pool).onFailure(SupervisorStrategy.restart()))

    router.tell({ type: 'Fail' })
    await kit.settle()
    router.tell(work())

    // The names of the first two are not given again.
    expect(await heard.expectMessage()).toMatch(/^\$[cd]$/)
  })
})

describe('RoutingStrategy', () => {
  it("random routing uses the platform's seeded generator, so that the same seed gives the same choices", async () => {
    const run = async (seed: number): Promise<string> => {
      await using kit = ActorTestKit.create({ seed })
      const heard = kit.createProbe<string>()
      const strategy = RoutingStrategy.random()
      const pool = kit.spawn(Routers.pool(4, worker(heard.ref), { strategy }), 'pool')
      await sendOneByOne(kit, pool, blanks(30))
      return received(heard, 30)
    }

    const first = await run(1)
    expect(new Set(first.split(' '))).toEqual(new Set(['$a', '$b', '$c', '$d']))
    expect(await run(1)).toBe(first)
    expect(await run(2)).not.toBe(first)
  })

  it('consistentHashing always routes a key to the same routee, and spreads keys over all routees', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const strategy = RoutingStrategy.consistentHashing<Job>(
      (message) => (message.type === 'Work' ? message.key : ''),
      { virtualNodes: 20 },
    )
    const pool = kit.spawn(Routers.pool(4, worker(heard.ref), { strategy }))
    for (let round = 0; round < 3; round++)
      for (let user = 0; user < 20; user++) pool.tell(work(`/${user}`))

    const pairs = new Set(await heard.receiveMessages(60))
    expect(pairs.size).toBe(20)
    expect(new Set([...pairs].map((pair) => pair.split('/')[0])).size).toBe(4)
  })

  it('consistentHashing moves only the keys of a routee that stops', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const strategy = RoutingStrategy.consistentHashing<Job>((message) =>
      message.type === 'Work' ? message.key : 'stop',
    )
    const pool = kit.spawn(Routers.pool(4, worker(heard.ref), { strategy }))
    const placed = async (): Promise<Map<string, string>> => {
      for (let user = 0; user < 50; user++) pool.tell(work(`/${user}`))
      const pairs = await heard.receiveMessages(50)
      return new Map(pairs.map((pair) => [pair.slice(2), pair.slice(0, 2)]))
    }

    const before = await placed()
    pool.tell({ type: 'Stop' })
    await kit.settle()
    const after = await placed()

    const gone = [...before.values()].filter((name) => ![...after.values()].includes(name))
    expect(new Set(gone).size).toBe(1)
    for (const [key, name] of before) if (!gone.includes(name)) expect(after.get(key)).toBe(name)
  })

  it('random routing makes choices that are independent of other random routers in the system', async () => {
    const run = async (...others: readonly string[]): Promise<string> => {
      await using kit = ActorTestKit.create({ seed: 1 })
      const heard = kit.createProbe<string>()
      const options = { strategy: RoutingStrategy.random() }
      for (const other of others)
        kit.spawn(Routers.pool(3, Behaviors.ignore, options), other).tell(work())
      await kit.settle()
      const pool = kit.spawn(Routers.pool(4, worker(heard.ref), options), 'pool')
      await sendOneByOne(kit, pool, blanks(30))
      return received(heard, 30)
    }

    expect(await run('one', 'another')).toBe(await run())
  })

  it('consistentHashing rejects a virtualNodes value that is not an integer from 1 to 10,000', () => {
    for (const virtualNodes of [0, 1.5, 10_001])
      expect(() => RoutingStrategy.consistentHashing(String, { virtualNodes })).toThrow(
        `got ${virtualNodes}`,
      )
  })

  it('can be user-defined, and a pool never passes an empty list of routees to its update method', async () => {
    await using kit = ActorTestKit.create()
    const heard = kit.createProbe<string>()
    const counts: number[] = []
    const last: RoutingStrategy<unknown> = {
      create: () => ({
        update: (routees) => void counts.push(routees.length),
        select: () => (counts.at(-1) ?? 0) - 1,
      }),
    }
    const pool = kit.spawn(Routers.pool(3, worker(heard.ref), { strategy: last }))

    await sendOneByOne(kit, pool, blanks(2))
    expect(await received(heard, 2)).toBe('$c $c')
    for (let i = 0; i < 3; i++) {
      pool.tell({ type: 'Stop' })
      await kit.settle()
    }

    expect(counts).toEqual([3, 2, 1])
  })
})
