import { ActorSystem, Behaviors } from '@troupe/actor'
import { ActorTestKit, BehaviorTestKit } from '@troupe/testkit'
import { TestCluster } from '@troupe/testkit/cluster'
import { checkSimulation } from '@troupe/testkit/simulator'
import { defineApp } from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

describe.each<[string, (options: object) => unknown, string]>([
  ['defineApp', (options) => defineApp({ name: 'app', ...options }), 'actors'],
  ['testApp', (options) => testApp(defineApp({ name: 'app' }), options), 'nodes'],
  ['ActorSystem', (options) => ActorSystem.create(Behaviors.empty, 'app', options), 'logger'],
  ['ActorTestKit', (options) => ActorTestKit.create(options), 'waitMs'],
  ['BehaviorTestKit', (options) => BehaviorTestKit.create(Behaviors.empty, options), 'waitMs'],
  ['TestCluster', (options) => TestCluster.start(options), 'nodes'],
  ['checkSimulation', (options) => checkSimulation('app', options, async () => {}), 'seeds'],
])('the options of %s', (_, create, known) => {
  it('are refused if one is unknown, with a list of the known ones', async () => {
    await expect(async () => create({ defaults: '0.11' })).rejects.toMatchObject({
      code: 'INVALID_SETTING',
      message: expect.stringMatching(`^there is no setting defaults; there are .*${known}`),
    })
  })

  it('are refused if one is misspelled, with the right name', async () => {
    await expect(async () => create({ [`${known}s`]: 1 })).rejects.toThrow(`did you mean ${known}?`)
  })
})
