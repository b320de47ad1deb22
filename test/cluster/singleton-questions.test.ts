import { type ActorError, type ActorRef, Behaviors } from '@troupe/actor'
import { ClusterSingleton } from '@troupe/cluster'
import { type SimulatedNode, TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

describe('an ask to a singleton', () => {
  type Question = { readonly type: 'Fail' | 'Ponder'; readonly replyTo: ActorRef<string> }
  const oracles = async () => {
    const proxies: ActorRef<Question>[] = []
    const behavior = () =>
      Behaviors.receive<Question>(({ type }) => {
        if (type === 'Fail') throw new Error('planted')
        return Behaviors.same
      })
    const start = ({ system }: SimulatedNode) =>
      proxies.push(ClusterSingleton.get(system).init({ name: 'oracle', behavior }))
    const cluster = await TestCluster.start({ nodes: 3, start })
    await cluster.clock.advance('2s')
    const ask = async (proxy: ActorRef<Question>, type: Question['type']) => {
      const startedAt = cluster.clock.now
      const question = (replyTo: ActorRef<string>): Question => ({ type, replyTo })
      const asked = proxy.ask(question, { timeoutMs: 600_000 })
      const outcome = await asked.catch(({ code }: ActorError) => code)
      return [outcome, cluster.clock.now - startedAt < 1_000 ? 'at once' : 'late']
    }
    return Object.assign(cluster, { proxies, ask })
  }

  it('rejects promptly with HANDLER_FAILED if the singleton throws, whichever node asks', async () => {
    await using cluster = await oracles()
    const { proxies, ask } = cluster

    for (const proxy of proxies) {
      expect(await cluster.run(ask(proxy, 'Fail'))).toEqual(['HANDLER_FAILED', 'at once'])
      await cluster.clock.advance('5s')
    }
  })

  it('rejects promptly with OUTCOME_UNKNOWN if the node of the singleton crashes', async () => {
    await using cluster = await oracles()
    const [, ...others] = cluster.proxies
    const outcomes = others.map((proxy) => cluster.ask(proxy, 'Ponder'))
    await cluster.clock.advance('500ms')

    cluster.nodes[0].crash()

    const outcome = ['OUTCOME_UNKNOWN', 'at once']
    expect(await cluster.run(Promise.all(outcomes))).toEqual([outcome, outcome])
  })
})
