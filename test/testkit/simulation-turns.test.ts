import { type ActorRef, Behaviors } from '@troupe/actor'
import { TestCluster } from '@troupe/testkit/cluster'
import { runSimulation } from '@troupe/testkit/simulation'
import { describe, expect, it } from 'vitest'

/** In which order three actors that are all busy handle two messages each. */
async function order(seed: number, drawsTurns: boolean): Promise<string> {
  await using cluster = await TestCluster.start({ nodes: 1, seed, drawsTurns })
  const handled: string[] = []
  const refs = ['x', 'y', 'z'].map((name): [string, ActorRef<number>] => {
    const behavior = Behaviors.receive<number>((message) => {
      handled.push(`${name}${message}`)
      return Behaviors.same
    })
    return [name, cluster.nodes[0].system.systemActorOf(behavior, name)]
  })
  await cluster.clock.settle()
  for (const number of [1, 2]) for (const [, ref] of refs) ref.tell(number)
  await cluster.clock.settle()
  return handled.join(' ')
}

describe('the scheduling of several ready actors in a simulation', () => {
  it('by default follows the order in which the actors became ready', async () => {
    expect(await order(1, false)).toBe('x1 x2 y1 y2 z1 z2')
  })

  it('varies by seed when the drawsTurns option is set, while each actor still gets its messages in order', async () => {
    const orders = new Set<string>()
    for (let seed = 1; seed <= 30; seed++) orders.add(await order(seed, true))

    expect(orders.size).toBe(6)
    for (const each of orders) {
      for (const name of ['x', 'y', 'z']) {
        expect(each.indexOf(`${name}1`)).toBeLessThan(each.indexOf(`${name}2`))
      }
    }
  })

  it('is the same for a given seed when the drawsTurns option is set', async () => {
    const play = () =>
      runSimulation(7, { nodes: 3, drawsTurns: true }, ({ clock }) => clock.advance('10s'))
    const [first, second] = [await play(), await play()]

    expect(first.error).toBeUndefined()
    expect(second.traceHash).toBe(first.traceHash)
  })
})
