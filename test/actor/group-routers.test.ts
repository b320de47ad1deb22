import {
  type ActorRef,
  ActorSystem,
  Behaviors,
  Receptionist,
  Routers,
  RoutingStrategy,
  ServiceKey,
  SupervisorStrategy,
} from '@troupe/actor'
import { ReceptionistCore, type RemoteInstance } from '@troupe/actor/spi'
import { ActorTestKit, CapturedLogs, manualPlatform } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { blanks, type Job, received, sendOneByOne, work, worker } from './workers.ts'

const jobs = ServiceKey.create<Job>('jobs')

describe('a group router', () => {
  const roundRobin = { strategy: RoutingStrategy.roundRobin() }

  /** A kit with `names` registered as workers. */
  const withWorkers = async (kit: ActorTestKit, ...names: string[]) => {
    const heard = kit.createProbe<string>()
    const workers = names.map((name) => kit.spawn(worker(heard.ref), name))
    for (const ref of workers) Receptionist.get(kit.system).register(jobs, ref)
    await kit.settle()
    return { heard, workers }
  }

  it('routes messages to the actors that are registered under its service key', async () => {
    await using kit = ActorTestKit.create()
    const { heard } = await withWorkers(kit, 'c', 'a', 'b')
    const group = kit.spawn(Routers.group(jobs, roundRobin))

    await sendOneByOne(kit, group, blanks(4))

    expect(await received(heard, 4)).toBe('a b c a')
  })

  it('chooses routees at random by default', async () => {
    await using kit = ActorTestKit.create()
    const { heard } = await withWorkers(kit, 'a', 'b')
    const group = kit.spawn(Routers.group(jobs))

    await sendOneByOne(kit, group, blanks(40))

    const names = await received(heard, 40)
    expect(names).toContain('a a')
    expect(names).toContain('b b')
    expect(names).toContain('a b')
  })

  it('adds routees that register, and removes routees that stop', async () => {
    await using kit = ActorTestKit.create()
    const { heard, workers } = await withWorkers(kit, 'a', 'b')
    const group = kit.spawn(Routers.group(jobs, roundRobin))
    group.tell(work())
    expect(await heard.expectMessage()).toBe('a')

    const late = kit.spawn(worker(heard.ref), 'c')
    Receptionist.get(kit.system).register(jobs, late)
    workers[1]?.tell({ type: 'Stop' })
    await kit.settle()
    await sendOneByOne(kit, group, blanks(3))

    expect(await received(heard, 3)).toBe('c a c')
    expect(kit.deadLetters).toEqual([])
  })

  it('buffers messages until the first receptionist listing arrives, and keeps their order', async () => {
    await using kit = ActorTestKit.create()
    const { heard } = await withWorkers(kit, 'a')
    const group = kit.spawn(Routers.group(jobs))

    for (let i = 0; i < 100; i++) group.tell(work(String(i)))

    const expected = Array.from({ length: 100 }, (_, i) => `a${i}`)
    expect(await heard.receiveMessages(100)).toEqual(expected)
  })

  it('buffers up to 250,000 messages before the first receptionist listing, and drops the rest as dead letters', async () => {
    await using kit = ActorTestKit.create()
    const all: number[] = []
    const numbers = ServiceKey.create<number>('numbers')
    const worker = Behaviors.receive<number>((number) => {
      all.push(number)
      return Behaviors.same
    })
    Receptionist.get(kit.system).register(numbers, kit.spawn(worker))
    // What is in the mailbox before the router starts comes before any listing.
    kit.spawn(
      Behaviors.setup<number>((context) => {
        for (let i = 0; i < 250_003; i++) context.self.tell(i)
        return Routers.group(numbers)
      }),
    )

    await kit.settle()

    expect([all.length, all.every((each, i) => each === i)]).toEqual([250_000, true])
    expect(kit.deadLetters.map(({ reason }) => reason)).toEqual(Array(3).fill('StashFull'))
    expect(kit.system.deadLetters.counts.get('StashFull')).toBe(3)
  })

  it('fails an ask at once when its buffer is full before the first receptionist listing', async () => {
    await using kit = ActorTestKit.create()
    let asked: Promise<unknown> | undefined
    Receptionist.get(kit.system).register(jobs, kit.spawn(Behaviors.ignore))
    kit.spawn(
      Behaviors.setup<Job | { readonly replyTo: ActorRef<never> }>(({ self }) => {
        for (let i = 0; i < 250_000; i++) self.tell(work(String(i)))
        asked = self.ask((replyTo) => ({ replyTo }), { timeoutMs: 1_000 }).catch((error) => error)
        return Routers.group(jobs as ServiceKey<unknown>)
      }),
      'group',
    )
    await kit.settle()

    expect(await asked).toMatchObject({
      code: 'NOT_DELIVERED',
      message: 'object was not delivered to /user/group (StashFull)',
    })
    expect(kit.clock.timers.size).toBe(0)
  })

  it('turns messages into dead letters while no routee is registered', async () => {
    await using kit = ActorTestKit.create()
    const { heard, workers } = await withWorkers(kit, 'a')
    const group = kit.spawn(Routers.group(jobs), 'group')
    workers[0]?.tell({ type: 'Stop' })
    await kit.settle()

    group.tell(work('lost'))
    await kit.settle()

    await heard.expectNoMessage()
    expect(
      kit.deadLetters.map(({ message, reason, recipient }) => [message, reason, recipient.path]),
    ).toEqual([[work('lost'), 'NoRoutees', '/user/group']])
  })

  it('fails an ask at once with NO_ROUTEES while no routee is registered', async () => {
    await using kit = ActorTestKit.create()
    type Ping = { readonly type: 'Ping'; readonly replyTo: ActorRef<string> }
    const group = kit.spawn(Routers.group(ServiceKey.create<Ping>('pings')), 'group')

    const asked = group.ask<string>((replyTo) => ({ type: 'Ping', replyTo }), { timeoutMs: 1_000 })

    await expect(asked).rejects.toMatchObject({
      code: 'NO_ROUTEES',
      message: '/user/group has no routees, so Ping was dropped; retry once one has registered',
    })
    expect(kit.clock.timers.size).toBe(0)
  })

  it('sends a message to all routees if it matches the broadcast predicate', async () => {
    await using kit = ActorTestKit.create()
    const { heard } = await withWorkers(kit, 'a', 'b')
    const broadcast = (message: Job): boolean => message.type === 'Work' && message.key === '!'
    const group = kit.spawn(Routers.group(jobs, { ...roundRobin, broadcast }))

    await sendOneByOne(kit, group, ['1', '!', '2'])

    expect(await received(heard, 4)).toBe('a1 a! b! b2')
  })

  it('updates its routing strategy lazily, once for several routee changes between two messages', async () => {
    await using kit = ActorTestKit.create()
    const { heard, workers } = await withWorkers(kit, 'a', 'b', 'c')
    const updates: string[] = []
    const first: RoutingStrategy<unknown> = {
      create: () => ({
        update: (routees) => void updates.push(routees.map(({ path }) => path.slice(-1)).join('')),
        select: () => 0,
      }),
    }
    const group = kit.spawn(Routers.group(jobs, { strategy: first }))
    await sendOneByOne(kit, group, blanks(3))
    for (const ref of workers.slice(1)) ref.tell({ type: 'Stop' })
    await kit.settle()
    await sendOneByOne(kit, group, blanks(3))

    expect(await received(heard, 6)).toBe('a a a a a a')
    expect(updates).toEqual(['abc', 'a'])
  })

  it('has only one receptionist subscription after several restarts', async () => {
    const platform = manualPlatform()
    let listings = 0
    const told = (message: unknown): void => {
      if ((message as { readonly type?: unknown }).type === 'Listing') listings++
    }
    const strategy = RoutingStrategy.consistentHashing<Job>(({ type }) => {
      if (type === 'Fail') throw new Error('told to')
      return type
    })
    const group = Behaviors.supervise(Routers.group(jobs, { strategy })).onFailure(
      SupervisorStrategy.restart(),
    )
    const system = ActorSystem.create(group, 'test', {
      platform,
      observer: { told },
      logger: new CapturedLogs().logger,
    })
    const register = async (name: string): Promise<void> => {
      Receptionist.get(system).register(jobs, system.systemActorOf(Behaviors.ignore, name))
      await platform.clock.settle()
    }
    await register('a')

    for (let i = 0; i < 5; i++) {
      system.tell({ type: 'Fail' })
      await platform.clock.settle()
    }
    const before = listings
    await register('b')

    expect(before).toBeGreaterThan(5)
    expect(listings - before).toBe(1)
    await system.terminate()
  })
})

describe('a group router with routees on other nodes', () => {
  /** Puts a cluster behind the kit's receptionist, as seen by the node `b:1`. */
  const clustered = async (kit: ActorTestKit) => {
    const receptionist = ReceptionistCore.of(kit.system)
    const link = receptionist.linkToCluster('b:1', kit.createProbe<unknown>().ref)
    const elsewhere = async (instances: readonly RemoteInstance[]) => {
      link.tell({ type: 'RemoteServices', name: jobs.name, instances })
      await kit.settle()
    }
    return { receptionist, elsewhere }
  }

  /** As an actor of another node: the same path on each, with the address in front. */
  const remote = (heard: ActorRef<string>, address: string): ActorRef<Job> =>
    ({
      path: `troupe://${address}/user/w`,
      identity: address,
      isLocal: false,
      isTerminated: false,
      tell: () => heard.tell(address),
      tellSystem: () => {},
      equals: (other: unknown) => (other as { identity?: string }).identity === address,
    }) as unknown as ActorRef<Job>

  it('routes only to reachable routees as long as there are any', async () => {
    await using kit = ActorTestKit.create()
    const { elsewhere } = await clustered(kit)
    const heard = kit.createProbe<string>()
    const [a, c] = [remote(heard.ref, 'a:1'), remote(heard.ref, 'c:1')]
    const group = kit.spawn(Routers.group(jobs, { strategy: RoutingStrategy.roundRobin() }))
    await elsewhere([
      { ref: a, isReachable: false },
      { ref: c, isReachable: true },
    ])

    await sendOneByOne(kit, group, blanks(3))
    expect(await received(heard, 3)).toBe('c:1 c:1 c:1')

    await elsewhere([
      { ref: a, isReachable: true },
      { ref: c, isReachable: true },
    ])
    await sendOneByOne(kit, group, blanks(3))
    expect(await received(heard, 3)).toBe('c:1 a:1 c:1')
  })

  it('routes to unreachable routees when no routee is reachable', async () => {
    await using kit = ActorTestKit.create()
    const { elsewhere } = await clustered(kit)
    const heard = kit.createProbe<string>()
    const group = kit.spawn(Routers.group(jobs))
    await elsewhere([{ ref: remote(heard.ref, 'a:1'), isReachable: false }])

    group.tell(work())

    expect(await heard.expectMessage()).toBe('a:1')
    expect(kit.deadLetters).toEqual([])
  })

  it('with preferLocalRoutees, routes to local routees, and to remote routees only when no local routee is left', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, elsewhere } = await clustered(kit)
    const heard = kit.createProbe<string>()
    const own = kit.spawn(worker(heard.ref), 'own')
    receptionist.register(jobs, own)
    const strategy = RoutingStrategy.roundRobin()
    const group = kit.spawn(Routers.group(jobs, { strategy, preferLocalRoutees: true }))
    await elsewhere([{ ref: remote(heard.ref, 'a:1'), isReachable: true }])

    await sendOneByOne(kit, group, blanks(2))
    expect(await received(heard, 2)).toBe('own own')

    own.tell({ type: 'Stop' })
    await kit.settle()
    group.tell(work())
    expect(await heard.expectMessage()).toBe('a:1')
  })

  it('orders local and remote routees together by path and address', async () => {
    await using kit = ActorTestKit.create()
    const { receptionist, elsewhere } = await clustered(kit)
    const heard = kit.createProbe<string>()
    receptionist.register(jobs, kit.spawn(worker(heard.ref), 'w'))
    const group = kit.spawn(Routers.group(jobs, { strategy: RoutingStrategy.roundRobin() }))
    await elsewhere(
      ['c:1', 'a:1'].map((address) => ({ ref: remote(heard.ref, address), isReachable: true })),
    )

    await sendOneByOne(kit, group, blanks(4))

    expect(await received(heard, 4)).toBe('a:1 w c:1 a:1')
  })
})
