import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { defineApp, entity, GCounterKey } from 'troupe'
import type { ShutdownPhase } from 'troupe/actor'
import { testApp } from 'troupe/test'
import { expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'
import { range, sleep } from './watched-store.ts'

const Requests = GCounterKey.create('requests')
const report = entity('report', {
  state: 0,
  methods: { run: async (self, ms: number) => (await sleep(ms), ++self.state) },
})
const app = defineApp({ name: 'reports', entities: { report } })

/** The phases that wait for requests, methods, other nodes or the store. */
const WAITING: ShutdownPhase[] = [
  'service-unbind',
  'service-requests-done',
  'before-cluster-shutdown',
  'cluster-sharding-shutdown-region',
  'cluster-leave',
  'before-actor-system-terminate',
]

function secondsIn(file: string, pattern: RegExp): number {
  return Number(pattern.exec(readFileSync(join(root, file), 'utf8'))![1])
}

it('the templates and the manual allow more time than the shutdown phases of a node that is cut off', async () => {
  await using t = await testApp(app, { nodes: 2, strict: false })
  const [, { system, data, client }] = t.nodes
  let limitMs = 0
  for (const phase of WAITING)
    system.coordinatedShutdown.addTask(phase, 'add', ({ timeoutMs }) => void (limitMs += timeoutMs))
  await Promise.all(range(8).map((id) => client.report(`${id}`).run(1)))
  for (const id of range(8))
    client
      .report(`${id}`)
      .run(25_000)
      .catch(() => {})
  await t.clock.advance(500)
  t.network.partition(['b'])
  t.store.cutOff(['b'])
  void data.update(Requests, (count) => count.increment())

  const since = t.clock.now()
  await t.run(system.coordinatedShutdown.run('SIGTERM'))

  expect(t.clock.now() - since).toBeGreaterThan(60_000)
  expect(t.clock.now() - since).toBeLessThan(limitMs)
  for (const seconds of [
    secondsIn('packages/troupe/template/deploy/kubernetes.yaml', /GracePeriodSeconds: (\d+)/),
    secondsIn('packages/troupe/template/deploy/compose.yaml', /stop_grace_period: (\d+)s/),
    secondsIn('docs/operating/hosts.md', /kill_timeout: (\d+)_000/),
    secondsIn('docs/operating/deployment.md', /Allow (\d+) s before SIGKILL/),
  ])
    expect(seconds * 1_000).toBeGreaterThan(limitMs)
})
