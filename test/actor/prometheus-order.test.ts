import { ActorSystem, Behaviors } from '@troupe/actor'
import { registerActorMetrics } from '@troupe/actor/prometheus'
import { CapturedLogs } from '@troupe/testkit'
import { Registry } from 'prom-client'
import { expect, it } from 'vitest'

it('the Prometheus dead letter counter lists reasons with a nonzero count before reasons with a count of 0', async () => {
  const system = ActorSystem.create(Behaviors.ignore, 'shop', { logger: new CapturedLogs().logger })
  const registry = new Registry()
  registerActorMetrics(registry, system)
  system.deadLetters.drop('hello', system, 'NoSuchActor')

  const lines = (await registry.metrics()).match(/^troupe_dead_letters_total.*$/gm)
  await system.terminate()

  expect(lines?.slice(0, 2)).toEqual([
    'troupe_dead_letters_total{system="shop",reason="NoSuchActor"} 1',
    'troupe_dead_letters_total{system="shop",reason="ActorStopped"} 0',
  ])
})
