import {
  type ActorRef,
  ActorSystem,
  Behaviors,
  CircuitBreaker,
  SupervisorStrategy,
} from '@troupe/actor'
import { registerActorMetrics } from '@troupe/actor/prometheus'
import { CapturedLogs, manualPlatform } from '@troupe/testkit'
import { Counter, Registry } from 'prom-client'
import { describe, expect, it } from 'vitest'

function systemOf(name = 'shop') {
  const platform = manualPlatform()
  const system = ActorSystem.create(Behaviors.empty, name, {
    platform,
    logger: new CapturedLogs().logger,
  })
  return { system, platform, [Symbol.asyncDispose]: () => system.terminate() }
}

/** The samples of a scrape: `name{labels}` to value. */
async function scraped(registry: Registry): Promise<Record<string, number>> {
  const lines = (await registry.metrics()).split('\n')
  return Object.fromEntries(
    lines
      .filter((line) => line !== '' && !line.startsWith('#'))
      .map((line) => [
        line.slice(0, line.lastIndexOf(' ')),
        Number(line.slice(line.lastIndexOf(' '))),
      ]),
  )
}

describe('registerActorMetrics', () => {
  it("exports the system's current counts at each scrape", async () => {
    await using f = systemOf()
    const registry = new Registry()
    registerActorMetrics(registry, f.system)
    const before = await scraped(registry)
    const failing = Behaviors.receive<string>((message) => {
      if (message === 'fail') throw new Error('as planned')
      return message === 'stop' ? Behaviors.stopped : Behaviors.unhandled
    })
    const ref: ActorRef<string> = f.system.systemActorOf(
      Behaviors.supervise(failing).onFailure(SupervisorStrategy.restart()),
      'worker',
    )

    for (const message of ['fail', 'what', 'what', 'stop', 'late']) ref.tell(message)
    await f.platform.clock.settle()

    const after = await scraped(registry)
    const grown = Object.entries(after)
      .map(([name, value]) => [name, value - (before[name] ?? 0)] as const)
      .filter(([, value]) => value !== 0)
    expect(Object.fromEntries(grown)).toEqual({
      'troupe_messages_processed_total{system="shop"}': 4,
      'troupe_actors_started_total{system="shop"}': 1,
      'troupe_actors_stopped_total{system="shop"}': 1,
      'troupe_actor_failures_total{system="shop"}': 1,
      'troupe_actor_restarts_total{system="shop"}': 1,
      'troupe_unhandled_messages_total{system="shop"}': 2,
      'troupe_dead_letters_total{system="shop",reason="ActorStopped"}': 1,
      'troupe_mailbox_high_water{system="shop"}': expect.any(Number),
    })
    expect(after['troupe_mailbox_high_water{system="shop"}']).toBeGreaterThanOrEqual(4)
    expect(after['troupe_actors{system="shop"}']).toBe(before['troupe_actors{system="shop"}'])
  })

  it('gives each metric the configured prefix and a help text', async () => {
    await using f = systemOf()
    const registry = new Registry()
    registerActorMetrics(registry, f.system, { prefix: 'my_' })

    const text = await registry.metrics()

    expect(text).toContain(
      '# HELP my_dead_letters_total Undelivered messages (dead letters), by reason.',
    )
    expect(text).toContain('# TYPE my_dead_letters_total counter')
    expect(text).toContain('# TYPE my_actors gauge')
    const names = registry.getMetricsAsArray().map(({ name, help }) => [name, help])
    expect(names).toHaveLength(15)
    for (const [name, help] of names) {
      expect(name).toMatch(/^my_/)
      expect(help).toMatch(/^[A-Z].+\.$/)
    }
  })

  it('exports the same values on repeated scrapes, and counts suppressed dead letters separately', async () => {
    await using f = systemOf()
    const registry = new Registry()
    registerActorMetrics(registry, f.system)
    f.system.deadLetters.drop('a', f.system, 'NoSuchActor')
    f.system.deadLetters.suppress('b', f.system, 'NoSuchActor')

    const first = await scraped(registry)

    expect(await scraped(registry)).toEqual(first)
    expect(first['troupe_suppressed_dead_letters_total{system="shop",reason="ActorStopped"}']).toBe(
      0,
    )
    expect(first['troupe_dead_letters_total{system="shop",reason="NoSuchActor"}']).toBe(1)
    expect(first['troupe_suppressed_dead_letters_total{system="shop",reason="NoSuchActor"}']).toBe(
      1,
    )
  })

  it("does not read the system's metrics until the registry is scraped", async () => {
    await using f = systemOf()
    let reads = 0
    const { metrics } = f.system
    Object.defineProperty(f.system, 'metrics', { get: () => (reads++, metrics) })
    const registry = new Registry()

    registerActorMetrics(registry, f.system)
    f.system.systemActorOf(Behaviors.ignore, 'a').tell('x')
    await f.platform.clock.advance('1h')
    expect(reads).toBe(0)
    await registry.metrics()

    expect(reads).toBeGreaterThan(0)
  })

  it('exports several systems through one registry, labeled by system name', async () => {
    await using shop = systemOf('shop')
    await using depot = systemOf('depot')
    const registry = new Registry()

    registerActorMetrics(registry, [shop.system, depot.system])

    const samples = await scraped(registry)
    expect(samples['troupe_actors{system="shop"}']).toBeGreaterThan(0)
    expect(samples['troupe_actors{system="depot"}']).toBeGreaterThan(0)
  })

  it('exports the state and call counts of circuit breakers', async () => {
    await using f = systemOf()
    const breaker = new CircuitBreaker(f.system, 'payments', {
      maxFailures: 1,
      callTimeoutMs: 100,
      resetTimeoutMs: 1_000,
    })
    const registry = new Registry()
    registerActorMetrics(registry, f.system, { circuitBreakers: [breaker] })
    await breaker.call(() => 'ok')
    await breaker.call(() => Promise.reject(new Error('no'))).catch(() => {})
    await breaker.call(() => 'ok').catch(() => {})

    const open = await scraped(registry)
    expect(open['troupe_circuit_breaker_open{circuit="payments"}']).toBe(1)
    for (const [outcome, count] of Object.entries({
      succeeded: 1,
      failed: 1,
      timed_out: 0,
      refused: 1,
    })) {
      const name = `troupe_circuit_breaker_calls_total{circuit="payments",outcome="${outcome}"}`
      expect(open[name], name).toBe(count)
    }
    await f.platform.clock.advance('1s')
    expect((await scraped(registry))['troupe_circuit_breaker_open{circuit="payments"}']).toBe(0.5)
  })

  it('leaves no metrics in the registry after unregistering, or after a name conflict makes registration fail', async () => {
    await using f = systemOf()
    const registry = new Registry()
    const unregister = registerActorMetrics(registry, f.system)
    unregister()
    expect(registry.getMetricsAsArray()).toEqual([])

    const taken = new Counter({
      name: 'troupe_dead_letters_total',
      help: 'Somebody else.',
      registers: [registry],
    })
    expect(() => registerActorMetrics(registry, f.system)).toThrow('already been registered')

    expect(registry.getMetricsAsArray()).toEqual([taken])
  })
})
