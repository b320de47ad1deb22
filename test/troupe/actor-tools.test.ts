import { suspendEviction } from '@troupe/cluster/spi'
import { actor, defineApp } from 'troupe'
import { Behaviors, SupervisorStrategy } from 'troupe/actor'
import { ShardedDaemonProcess } from 'troupe/sharding'
import { type Inspection, testApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import {
  type ActorGroup,
  inspected,
  verdictOf,
} from '../../packages/troupe/src/client/actor-reports.ts'
import {
  type NodeAnswer,
  type NodeReport,
  outageWarnings,
} from '../../packages/troupe/src/client/node-reports.ts'
import { actorsReport, sendMessage } from '../../packages/troupe/src/node/actor-tools.ts'
import { Monitor } from '../../packages/troupe/src/node/monitor.ts'
import type { RunningNode } from '../../packages/troupe/src/node/running-node.ts'
import { shownJson } from '../../packages/troupe/src/node/shown-json.ts'
import { keyReport } from '../../packages/troupe/src/server/gateway/actor-routes.ts'
import sample, { votes } from '../processes/support/actors-sample.ts'

/** The sample, with the monitors that its servers would start. */
async function started(settings = {}, parts = {}, options = {}) {
  const nodes = new Map<string, RunningNode>()
  const t = await testApp(
    defineApp({
      ...sample,
      ...parts,
      settings,
      setup(node) {
        nodes.set(node.name, node as never)
        return sample.setup?.(node)
      },
    }),
    options,
  )
  const monitors = Array.from(nodes, ([name, node]) => ({ name, monitor: new Monitor(node) }))
  return Object.assign(t, {
    ask: (target: string, type: string, from = 0) =>
      t.run(
        sendMessage(nodes.get(t.nodes[from]!.name)!, {
          target,
          json: JSON.stringify({ type }),
          timeoutMs: 10_000,
        }),
      ),
    /** As under `troupe dev`, which reaches each node directly. */
    key: (key: string) =>
      keyReport(
        {
          gather: async (query) =>
            monitors.map(({ name, monitor }) => ({
              name,
              state: 'up',
              answer: monitor.answer(query),
            })),
        },
        key,
      ),
    monitor: monitors[0]!.monitor,
  })
}

describe('actor diagnostics', () => {
  it("troupe ask fails with HANDLER_FAILED when the actor's handler throws", async () => {
    await using t = await started()
    await expect(t.ask('voting', 'Throw')).rejects.toMatchObject({
      name: 'TroupeError',
      code: 'HANDLER_FAILED',
    })
    expect(t.errors.splice(0)).toHaveLength(1)
  })

  it('the status warnings name an actor that stopped after a failure, and the node that ran it', async () => {
    const failing = Behaviors.receive(() => Promise.reject(new Error('bad')))
    const Lost = actor('lost', () =>
      Behaviors.supervise(failing).onFailure(SupervisorStrategy.stop),
    )
    await using t = await started({}, { actors: [...sample.actors!, Lost] })
    const warnings = () =>
      outageWarnings([
        { name: 'a', state: 'up', answer: t.monitor.answer({ type: 'Status' }) as NodeReport },
      ])
    expect(warnings()).toEqual([])
    await t.ask('lost', 'Any').catch(() => {})
    expect(warnings()).toEqual([expect.stringMatching(/^Stopped after a failure on a: lost\./)])
  })

  it.each([
    [
      'masks the password of a URL',
      new Error('cannot open postgres://shop:hunter2@db/shop'),
      'cannot open postgres://shop:***@db/shop',
    ],
    [
      'has the reason of a refused connection',
      new TypeError('fetch failed', { cause: new AggregateError([new Error('ECONNREFUSED')]) }),
      'fetch failed: ECONNREFUSED',
    ],
    ['is the name of an error without a message', new RangeError(), 'RangeError'],
  ])("an actor's last error %s", async (_, thrown, error) => {
    const Failing = actor('failing', () => Behaviors.receive(() => Promise.reject(thrown)))
    await using t = await started({}, { actors: [...sample.actors!, Failing] })
    await t.ask('failing', 'Any').catch(() => {})

    const [group] = t.monitor.answer({ type: 'Actors', name: 'failing' }) as ActorGroup[]
    expect(group?.failures).toMatchObject([{ error }])
    expect(t.errors.splice(0)).toHaveLength(1)
  })

  it('inspect shows the activity, mailbox size and timers of a stuck actor', async () => {
    await using t = await started()
    const id = 'a/ü %41'
    expect(await t.ask(`gauge/${id}`, 'Add')).toBe('1')
    await expect(t.ask(`gauge/${id}`, 'Hang')).rejects.toThrow('did not answer Hang')
    t.client.gauge(id).tell({ type: 'Add' })
    await t.clock.advance('1s')
    const actor: Inspection = await t.inspect('gauge', id)
    expect(actor).toMatchObject({
      node: t.messages({ to: `gauge/${id}` })[0]!.node,
      activity: 'awaiting the promise of Hang',
      mailboxSize: 1,
      timers: [{ key: 'flush', message: 'Flush', dueInMs: expect.closeTo(3_589_000, -3) }],
    })
    await expect(t.inspect('gauge', 'other')).rejects.toThrow('gauge/other is not running')
    await t.clock.advance('1s')
    expect(await t.inspect('gauge')).toEqual([id])
    expect(await t.inspect('billing')).toHaveLength(1)
    expect(await t.inspect('voting')).toHaveLength(3)
  })

  it('inspect("TYPE/ID") fails with an error that suggests the two-argument form', async () => {
    await using t = await started()
    await expect(t.inspect('gauge/a/7')).rejects.toThrow('two arguments: inspect("gauge", "a/7")')
  })

  it("troupe ask and inspect reject a runtime-internal actor with an error that lists the app's actors", async () => {
    await using t = await started()
    ShardedDaemonProcess.init(t.nodes[0].system, {
      name: 'jobs',
      count: 1,
      behavior: () => Behaviors.ignore,
    })
    const choices = /it has: billing, gauge\/ID, stored\/ID, voting$/
    for (const name of [
      'cluster',
      'replicator',
      'sharding-gauge',
      'singleton-billing',
      'daemon-jobs',
    ]) {
      await expect(t.ask(name, 'Get')).rejects.toThrow(choices)
      await expect(t.inspect(name)).rejects.toThrow(choices)
    }
    await expect(t.ask('stored/1', 'Get')).rejects.toThrow('use troupe call')
    await expect(t.ask('gauge/', 'Get')).rejects.toMatchObject({ code: 'INVALID_ENTITY_ID' })
  })

  it(
    'troupe ask finds the state of singletons and sharded actors intact after a three-minute partition without eviction',
    { tags: ['long'] },
    async () => {
      await using t = await started({ sharding: { passivateAfterMs: 3_600_000 } })
      const targets = ['billing', ...[1, 2, 3, 4, 5, 6].map((id) => `gauge/${id}`)]
      for (const target of targets) await t.ask(target, 'Add')
      for (const { cluster } of t.nodes) suspendEviction(cluster, true)
      t.network.partition([t.nodes[0]])
      await t.clock.advance('3m')
      expect(await t.ask('billing', 'Get')).toBe('1')
      await expect(t.ask('billing', 'Get', 1)).rejects.toMatchObject({ code: 'ASK_TIMED_OUT' })
      expect(await t.inspect('billing')).toHaveLength(1)
      t.network.heal()
      for (const { cluster } of t.nodes) suspendEviction(cluster, false)
      await t.clock.advance('1m')
      for (const target of targets) expect(await t.ask(target, 'Add', 2)).toBe('2')
    },
  )
})

describe("keyReport (the comparison of a CRDT key's replicas)", () => {
  it('reports that replicas differ if their values are equal but came from different updates', async () => {
    await using t = await started()
    t.network.partition([t.nodes[2]])
    await t.ask('voting', 'Local', 2)
    await t.ask('voting', 'Majority')
    expect(verdictOf(await t.key('votes'))).toContain('differ: the values look equal')
    t.network.heal()
    await t.clock.advance('10s')
    expect(await t.run(keyReport(t.monitor, 'votes'))).toEqual({
      agree: true,
      nodes: t.nodes.map(({ name }) => ({ node: name, value: 2 })),
    })
    t.network.partition([t.nodes[2]])
    expect(verdictOf(await t.run(keyReport(t.monitor, 'votes')))).toContain('did not reply')
    await expect(t.key('vote')).rejects.toThrow(/no node has the key "vote"; the keys are: .*votes/)
  })

  it('does not prevent an unused key from expiring, even if it is called for that key repeatedly', async () => {
    await using t = await started({ replicator: { expireAfterMs: { votes: 20_000 } } })
    await t.ask('voting', 'Majority')
    const look = async () => {
      for (let i = 0; i < 60; i++) {
        await t.key('votes')
        await t.clock.advance('2s')
      }
    }
    await expect(look()).rejects.toThrow('no node has the key')
    expect(t.nodes[0].data.read(votes)).toBeUndefined()
  })
})

it('actorsReport and keyReport name a node that did not reply', async () => {
  const silent: NodeAnswer = { name: 'b', state: 'unreachable' }
  const up: NodeAnswer = { name: 'a', state: 'up', answer: [{ name: 'gauge', kind: 'sharded' }] }
  const report = actorsReport([silent, up], { name: 'gauge', id: '1' })
  expect(() => inspected(report, 'gauge', '1')).toThrow('was not found; b did not reply')
  expect(await keyReport({ gather: async () => [silent] }, 'votes')).toMatchObject({
    agree: false,
    nodes: [{ value: null, problem: 'b did not reply: it is unreachable' }],
  })
})

it('shownJson formats errors, sets and cyclic values as JSON, and truncates long output', () => {
  const cycle: Record<string, unknown> = {}
  cycle['self'] = cycle
  expect(shownJson({ cause: new Error('no'), ids: new Set([1n]) })).toBe(
    '{"cause":"Error: no","ids":["1"]}',
  )
  expect(JSON.parse(shownJson(cycle))).toContain('Circular')
  expect(JSON.parse(shownJson(['x'.repeat(1e5)]))).toMatch(/^.{50000}… \(truncated\)$/)
})
