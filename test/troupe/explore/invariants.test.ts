import { actor, defineApp, entity, refOf } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { GCounterKey } from 'troupe/replicator'
import { type Harness, exploreApp, simulateApp, testApp } from 'troupe/test'
import { afterEach, describe, expect, it, vi } from 'vitest'

let level = 0
const Tank = actor<'Fill' | 'Drain'>('tank', () =>
  Behaviors.receive((message) => {
    level += message === 'Fill' ? 1 : -1
    return Behaviors.same
  }),
)
const pump = entity('pump', { state: 0, methods: { fill: () => ++level } })
const Hits = GCounterKey.create('hits')
const app = defineApp({ name: 'tanks', entities: { pump }, actors: [Tank] })
const one = { nodes: 1 }

function fillAndDrain(t: Harness): Promise<void> {
  level = 0
  refOf(t.nodes[0], Tank).tell('Fill')
  refOf(t.nodes[0], Tank).tell('Drain')
  return t.clock.advance(10)
}

afterEach(() => void vi.unstubAllEnvs())

describe('t.always (an invariant in a test)', () => {
  it('names the message that violated the invariant, even if the next message restores it', async () => {
    await using t = await testApp(app, one)
    t.always('empty', () => level === 0)
    const error = await fillAndDrain(t).catch((thrown) => thrown)
    expect(error.message).toMatch(
      /^t.always\('empty'\) failed after tank handled Fill on node a: it returned false\nlast messages/,
    )
    expect(error.message).not.toContain('Drain')
  })

  it('is checked after each entity method, and makes stop() reject with the error that the check threw', async () => {
    const t = await testApp(app, one)
    level = 0
    t.always('empty', () => expect(level).toBe(0))
    await t.client.pump('p').fill()
    await expect(t.stop()).rejects.toThrow('pump/p ran the call fill on node a: expected 1 to be')
  })

  it('is checked after each change of a CRDT replica, and a check that reads from a crashed node is skipped', async () => {
    await using t = await testApp(app)
    const [a, b, c] = t.nodes
    t.always('c runs', () => c.data.read(Hits) === undefined)
    t.always('b has no hit', () => b.data.read(Hits) === undefined)
    c.crash()
    await t.run(a.data.update(Hits, (hits) => hits.increment()))
    await expect(t.clock.advance('1s')).rejects.toThrow(
      "('b has no hit') failed after the replica of hits changed on node b",
    )
  })

  it('fails exploreApp and simulateApp even if the scenario catches the error', async () => {
    const scenario = async (t: Harness) => {
      t.always('empty', () => level === 0)
      await fillAndDrain(t).catch(() => {})
    }
    await expect(exploreApp(app, one, scenario)).rejects.toThrow("t.always('empty') failed")
    await expect(simulateApp(app, { ...one, shrinkRunsMax: 0 }, scenario)).rejects.toThrow(
      "seed 1 fails: t.always('empty') failed",
    )
  })

  it('is checked once more when the test stops', async () => {
    const t = await testApp(app, one)
    const replies: number[] = []
    t.always('no reply', () => replies.length === 0)
    replies.push(await t.client.pump('p').fill())
    await expect(t.stop()).rejects.toThrow("t.always('no reply') failed after the last step")
  })

  it('throws if the check is asynchronous or the name argument is missing', async () => {
    await using t = await testApp(app, one)
    expect(() => t.always((() => true) as never, undefined as never)).toThrow("t.always('a name'")
    t.always('later', async () => true)
    await expect(fillAndDrain(t)).rejects.toThrow('must be synchronous')
  })

  it('throws in a test with real: true', { tags: 'long' }, async () => {
    await using t = await testApp(app, { ...one, real: true })
    expect(() => t.always('true', () => true)).toThrow('needs virtual time')
  })
})

describe('t.sometimes', () => {
  it('makes stop() reject with the name of a condition that never held', async () => {
    const t = await testApp(app, one)
    t.sometimes('filled', () => level === 1)
    t.sometimes('overflows', () => level === 2)
    await fillAndDrain(t)
    await expect(t.stop()).rejects.toThrow(/^t.sometimes\('overflows'\) never held in this test/)
  })

  it('requires its condition to hold in at least one run of exploreApp, unless the `only` option selects a single run', async () => {
    const scenario = (t: Harness) => {
      t.sometimes('negative', () => level < 0)
      return fillAndDrain(t)
    }
    const options = { ...one, faults: ['lose'], messages: { to: 'tank' } } as const
    await exploreApp(app, options, scenario)
    const drains = { ...options, messages: { type: 'Drain' } }
    await expect(exploreApp(app, drains, scenario)).rejects.toThrow('never held in any run')
    await exploreApp(app, { ...drains, only: 'lose-2' }, scenario)
  })

  it('requires its condition to hold for at least one seed of simulateApp, unless TROUPE_SEED replays a single seed', async () => {
    const simulate = (seeds: number) =>
      simulateApp(app, { ...one, seeds }, (t) => {
        t.sometimes('second seed', () => t.seed === 2)
        return fillAndDrain(t)
      })
    await simulate(3)
    await expect(simulate(1)).rejects.toThrow('never held in any seed')
    vi.stubEnv('TROUPE_SEED', '1')
    await simulate(1)
  })
})
