import {
  type ActorError,
  type ActorRef,
  askAgain,
  Behaviors,
  type DeadLetter,
  DeadLetterEvents,
} from '@troupe/actor'
import { ClusterSharding, EntityRef, EntityType } from '@troupe/sharding'
import { type Duration, type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

interface Greet {
  readonly type: 'Greet'
  readonly text: string
}
interface Introduce {
  readonly type: 'Introduce'
  readonly entity: EntityRef<Greet>
}

/** Two nodes that have one entity type, and a third that has not; what each entity has heard. */
async function cluster() {
  const heard: string[] = []
  const type = EntityType.create<Greet>('greeter', ({ id }) =>
    Behaviors.receive(({ text }) => {
      heard.push(`${id}: ${text}`)
      return Behaviors.same
    }),
  )
  const running = await TestCluster.start({
    nodes: 3,
    start: ({ name, system }) => {
      if (name === 'c') ClusterSharding.get(system)
      else ClusterSharding.get(system).start(type)
    },
  })
  return Object.assign(running, { heard, type })
}

describe('an EntityRef sent to another node', { timeout: 30_000 }, () => {
  it('arrives as an equal EntityRef that reaches the same entity', async () => {
    await using world = await cluster()
    const [a, b] = world.nodes
    const introduced: EntityRef<Greet>[] = []
    const listener = b.system.systemActorOf<Introduce>(
      Behaviors.receive(({ entity }) => {
        introduced.push(entity)
        entity.tell({ type: 'Greet', text: 'from b' })
        return Behaviors.same
      }),
      'listener',
    )

    const entity = ClusterSharding.get(a.system).entityRef(world.type, '42')
    b.refFor(a, listener).tell({ type: 'Introduce', entity })
    await world.clock.advance('10s')

    expect(introduced[0]).toBeInstanceOf(EntityRef)
    expect(introduced[0]?.equals(entity)).toBe(true)
    expect(world.heard).toEqual(['42: from b'])
  })

  it('still arrives on a node that has not started the entity type, but messages sent to it there become dead letters', async () => {
    await using world = await cluster()
    const [a, , c] = world.nodes
    let count = 0
    const listener = c.system.systemActorOf<Introduce>(
      Behaviors.receive(({ entity }) => {
        count++
        entity.tell({ type: 'Greet', text: 'from c' })
        return Behaviors.same
      }),
      'listener',
    )

    const entity = ClusterSharding.get(a.system).entityRef(world.type, '42')
    c.refFor(a, listener).tell({ type: 'Introduce', entity })
    await world.clock.advance('10s')

    expect(count).toBe(1)
    expect(c.system.deadLetters.counts.get('EntityTypeNotStarted')).toBe(1)
    expect(world.heard).toEqual([])
  })
})

describe(
  "an entity message that is lost when the entity's node crashes",
  { timeout: 30_000 },
  () => {
    it("is published as a dead letter with the original message and the entity's path", async () => {
      await using world = await cluster()
      const [a, b] = world.nodes
      const letters = new Set<string>()
      const listener = {
        isTerminated: false,
        tell: ({ message, recipient, reason }: DeadLetter) =>
          letters.add(`${recipient.path} ${JSON.stringify(message)} ${reason}`),
      }
      a.system.eventStream.subscribe(DeadLetterEvents, listener as unknown as ActorRef<DeadLetter>)
      const greetAll = (text: string) => {
        for (let id = 0; id < 20; id++) {
          ClusterSharding.get(a.system).entityRef(world.type, `${id}`).tell({ type: 'Greet', text })
        }
      }
      greetAll('first')
      await world.clock.advance('5s')
      expect(world.heard).toHaveLength(20)

      b.crash()
      await world.clock.advance('500ms') // now its links are known to be broken, but not that it is gone
      greetAll('second')
      await world.clock.advance('60s')

      const lost = [...letters].filter((letter) => letter.includes('second'))
      expect(lost.length).toBeGreaterThan(0)
      expect(world.heard.length + lost.length).toBe(40)
      for (const letter of lost) {
        expect(letter).toMatch(/^entity:\/\/greeter\/\d+ \{"type":"Greet","text":"second"\} \w+$/)
      }
    })
  },
)

describe('an ask to an entity', { timeout: 30_000 }, () => {
  it("fails with SYSTEM_TERMINATED when the caller's system terminates, even with retries left", async () => {
    await using world = await TestCluster.start({
      nodes: 2,
      start: ({ system }) => void ClusterSharding.get(system).start(Silent),
    })
    const [a] = world.nodes
    const entity = ClusterSharding.get(a.system).entityRef(Silent, '42')
    const create = (replyTo: ActorRef<number>): Question => ({ replyTo })
    const ask = () => askAgain(entity, create, { timeoutMs: 60_000, attempts: 10 })
    const codeOf = (asked: Promise<number>) => asked.catch((error: ActorError) => error.code)
    const open = codeOf(ask())
    await world.clock.advance('1s')

    await world.run(a.system.terminate())

    expect(await open).toBe('SYSTEM_TERMINATED')
    expect(await codeOf(ask())).toBe('SYSTEM_TERMINATED')
  })

  it('fails with NOT_SERIALIZABLE if the request cannot be serialized for a remote entity', async () => {
    await using world = await TestCluster.start({
      nodes: 2,
      start: ({ system }) => void ClusterSharding.get(system).start(Stuck),
    })
    const outcomes = world.nodes.map(({ system }) => {
      const entity = ClusterSharding.get(system).entityRef(Stuck, '42')
      const question = (replyTo: ActorRef<number>) => ({ replyTo, callback: () => 1 })
      const asked = entity.ask(question, { timeoutMs: 1_000 })
      return asked.catch((error: ActorError) => error.code)
    })

    // It lives on one of both, where the question arrives as it is.
    expect(new Set(await world.run(Promise.all(outcomes)))).toEqual(
      new Set(['ASK_TIMED_OUT', 'NOT_SERIALIZABLE']),
    )
  })

  it('fails, and askAgain does not retry it, when the local or remote entity throws while handling the request', async () => {
    let failures = 0
    const fragile = EntityType.create<Question>('fragile', () =>
      Behaviors.receive(() => {
        failures++
        throw new Error('planted')
      }),
    )
    await using world = await TestCluster.start({
      nodes: 2,
      start: ({ system }) => void ClusterSharding.get(system).start(fragile),
    })
    const [a] = world.nodes
    const ids = ['1', '2', '3', '4', '5', '6']
    const outcomes = ids.map((id) => {
      const entity = ClusterSharding.get(a.system).entityRef(fragile, id)
      const create = (replyTo: ActorRef<number>): Question => ({ replyTo })
      return askAgain(entity, create, { timeoutMs: 60_000, attempts: 3 }).catch(
        (error: ActorError) => error.message,
      )
    })

    const text = expect.stringMatching(/fragile.* failed while handling object/)
    expect(await world.run(Promise.all(outcomes))).toEqual(ids.map(() => text))
    expect(failures).toBe(ids.length)
  })

  it('fails with NOT_DELIVERED when the local or remote entity cannot start, and askAgain retries it', async () => {
    let starts = 0
    const slowStarter = EntityType.create<Question>('starter', () =>
      Behaviors.setup(() => {
        if (++starts <= 6) throw new Error('planted')
        return Behaviors.receive(({ replyTo }) => {
          replyTo.tell(7)
          return Behaviors.same
        })
      }),
    )
    await using world = await TestCluster.start({
      nodes: 2,
      start: ({ system }) => void ClusterSharding.get(system).start(slowStarter),
    })
    const [a] = world.nodes
    const ask = (id: string, attempts: number) => {
      const entity = ClusterSharding.get(a.system).entityRef(slowStarter, id)
      const create = (replyTo: ActorRef<number>): Question => ({ replyTo })
      return askAgain(entity, create, { timeoutMs: 1_000, attempts }).catch(
        ({ code, message }: ActorError) => `${code}: ${message}`,
      )
    }
    const ids = ['1', '2', '3', '4', '5', '6']

    expect(await world.run(Promise.all(ids.map((id) => ask(id, 1))))).toEqual(
      ids.map(
        (id) => `NOT_DELIVERED: object was not delivered to entity://starter/${id} (ActorStopped)`,
      ),
    )
    starts = 5
    expect(await world.run(ask('1', 2))).toBe(7)
  })

  it.each<[string, Duration]>([
    ['crashes', '100ms'],
    ['is partitioned and removed', '60s'],
  ])(
    "fails with OUTCOME_UNKNOWN when the entity's node %s (time allowed: %s)",
    async (fate, within) => {
      await using world = await TestCluster.start({
        nodes: 3,
        start: ({ system }) => void ClusterSharding.get(system).start(Silent),
      })
      const [a, b, c] = world.nodes
      const ended: unknown[] = []
      for (let id = 0; id < 30; id++) {
        ClusterSharding.get(a.system)
          .entityRef(Silent, `${id}`)
          .ask((replyTo: ActorRef<number>) => ({ replyTo }), { timeoutMs: 600_000 })
          .catch(({ code }: ActorError) => ended.push(code))
      }
      await world.clock.advance('10s')
      const { entities } = ClusterSharding.get(b.system).start(Silent).state

      if (fate === 'crashes') b.crash()
      else world.network.isolate(b, [a, c])
      await world.clock.advance(within)

      expect(entities).toBeGreaterThan(0)
      expect(ended).toEqual(Array.from({ length: entities }, () => 'OUTCOME_UNKNOWN'))
    },
  )

  it("sent after the entity's node crashed fails with OUTCOME_UNKNOWN once that node is removed, and later asks succeed", async () => {
    const where = EntityType.create<Question>('where', ({ id }) =>
      Behaviors.receive(({ replyTo }) => {
        replyTo.tell(Number(id))
        return Behaviors.same
      }),
    )
    await using world = await TestCluster.start({
      nodes: 3,
      start: ({ system }) => void ClusterSharding.get(system).start(where),
    })
    const [a, b] = world.nodes
    const ids = Array.from({ length: 20 }, (_, id) => id)
    const askAll = (attempts: number, timeoutMs: number) =>
      world.run(
        Promise.all(
          ids.map((id) =>
            askAgain(
              ClusterSharding.get(a.system).entityRef(where, `${id}`),
              (replyTo: ActorRef<number>): Question => ({ replyTo }),
              { timeoutMs, attempts },
            ).catch(({ code }: ActorError) => code),
          ),
        ),
      )
    expect(await askAll(1, 5_000)).toEqual(ids)

    b.crash()
    await world.clock.advance('1s')
    const outcomes = await askAll(1, 600_000)

    const lost = ids.filter((id) => outcomes[id] !== id)
    expect(lost.length).toBeGreaterThan(0)
    expect(new Set(lost.map((id) => outcomes[id]))).toEqual(new Set(['OUTCOME_UNKNOWN']))
    expect(world.clock.now).toBeLessThan(60_000)
    expect(await askAll(60, 1_000)).toEqual(ids)
  })

  it('fails with NOT_DELIVERED, and an error message that gives the reason, when the shard region cannot route the request', async () => {
    await using world = await TestCluster.start({
      nodes: 3,
      start: ({ name, system }) => {
        // No shard gets a home, so all questions would wait.
        const settings = { hostsMin: 9, bufferMax: 1, shards: name === 'b' ? 9 : 10 }
        if (name !== 'c') ClusterSharding.get(system).start(Silent, { settings })
      },
    })
    await world.clock.advance('5s')
    const ask = ({ system }: SimulatedNode) =>
      ClusterSharding.get(system)
        .entityRefNamed('silent', '42')
        .ask((replyTo) => ({ replyTo }) as never, { timeoutMs: 60_000 })
        .catch(({ code, message }: ActorError) => `${code}: ${message}`)
    const [a, b, c] = world.nodes
    const [kept, ...refused] = [a, a, b, c].map(ask)

    const text = 'NOT_DELIVERED: object was not delivered to entity://silent/42'
    expect(await world.run(Promise.all(refused))).toEqual([
      `${text} (ShardBufferFull)`,
      `${text} (ShardCountDiffers)`,
      `${text} (EntityTypeNotStarted)`,
    ])
    await world.run(a.system.terminate())
    expect(await kept).toBe(`${text} (NodeLeftCluster)`)
  })

  it('fails with MAILBOX_FULL when the mailbox of the local or remote entity is full', async () => {
    await using world = await TestCluster.start({
      nodes: 2,
      start: ({ system }) =>
        void ClusterSharding.get(system).start(Stuck, { settings: { mailboxCapacity: 2 } }),
    })
    const codes = world.nodes.map(({ system }) => {
      const ended: unknown[] = []
      const entity = ClusterSharding.get(system).entityRef(Stuck, '42')
      for (let i = 0; i < 5; i++) {
        const asked = entity.ask((replyTo: ActorRef<number>) => ({ replyTo }), {
          timeoutMs: 60_000,
        })
        asked.catch((error: ActorError) => ended.push(error.code))
      }
      return ended
    })
    await world.clock.advance('5s')

    expect(codes.flat()).toEqual(Array.from({ length: 7 }, () => 'MAILBOX_FULL'))
    expect(codes.every(({ length }) => length >= 2)).toBe(true)
  })
})

interface Question {
  readonly replyTo: ActorRef<number>
}
/** Stays with the first question for ever. */
const Stuck = EntityType.create<Question | 'End'>('stuck', () =>
  Behaviors.receive((message) => (message === 'End' ? Behaviors.stopped : new Promise(() => {}))),
)
const Silent = EntityType.create<Question>('silent', () => Behaviors.ignore)

it("an entity's actor keeps no reference to the last pipeToSelf result after handling it", async () => {
  let handled: { message: object; cell: object } | undefined
  const type = EntityType.create<{ type: 'Load' | 'Loaded' }>('loader', () =>
    Behaviors.receive((message, context) => {
      const loaded = () => ({ type: 'Loaded' }) as const
      if (message.type === 'Load') context.pipeToSelf(Promise.resolve(), loaded, loaded)
      else handled = { message, cell: context }
      return Behaviors.same
    }),
  )
  await using t = await TestCluster.start({ nodes: 1 })
  ClusterSharding.get(t.nodes[0].system).start(type).entityRef('a').tell({ type: 'Load' })
  await t.clock.until(() => handled !== undefined)

  // The test cluster records every message, so garbage collection cannot show this.
  expect(Object.values(handled!.cell)).not.toContain(handled!.message)
})
