import { defineApp } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'

const Echo = EntityType.create<{ type: 'Ping'; replyTo: ActorRef<string> }>('echo', () =>
  Behaviors.receive(({ replyTo }) => (replyTo.tell('pong'), Behaviors.same)),
)

it('a testApp node has only the roles that its `cluster.roles` option lists', async () => {
  let roles: readonly string[] = []
  const app = defineApp({
    name: 'roles',
    entities: { echo: { type: Echo, role: 'worker', coordinatorRole: 'eu west/1' } },
    setup: ({ cluster }) => void (roles = cluster.settings.roles),
  })
  await using t = await testApp(app, { nodes: 1, cluster: { roles: ['eu west/1'] } })
  expect(roles).toEqual(['eu west/1'])
  await expect(request(t.client.echo('a'), { type: 'Ping' })).rejects.toMatchObject({
    code: 'ASK_TIMED_OUT',
  })
})
