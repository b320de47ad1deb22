import { type AppNode, defineApp, entity, PNCounterKey } from 'troupe'
import { exploreApp } from 'troupe/test'
import { describe, expect, it } from 'vitest'

const account = entity('account', {
  state: 100,
  methods: { add: (self, amount: number) => void (self.state += amount) },
  queries: { balance: (self) => self.state },
})
const teller = entity('teller', {
  state: {},
  methods: { debit: (self, id: string): Promise<void> => self.call(account, id).add(-10) },
})
const entities = { account, teller }
type Node = Pick<AppNode<typeof entities>, 'client' | 'data'>

/** Explores only the crashes of the route's node as the route calls account `y`. */
function explore(first: (node: Node) => Promise<unknown>) {
  const app = defineApp({
    name: 'bank',
    entities,
    http: (node) => async (_request, response) => {
      await first(node)
      await node.client.account('y').add(10)
      response.end()
    },
  })
  const messages = { from: '(http)', to: 'account/y' }
  return exploreApp(app, { nodes: 1, faults: ['crash'], messages }, async (t) => {
    await t.fetch('/transfer').catch(() => {})
    const hasArrived = t.messages({ to: 'account/y' }).some(({ outcome }) => outcome !== 'Dropped')
    if (!hasArrived) throw new Error('the credit is lost')
  })
}

describe('exploreApp', () => {
  it.each<[string, (node: Node) => Promise<unknown>]>([
    ['a call that stores', ({ client }) => client.account('x').add(-10)],
    ['a call whose nested call stores', ({ client }) => client.teller('1').debit('x')],
    [
      'a replicated write',
      ({ data }) => data.update(PNCounterKey.create('paid'), (n) => n.increment()),
    ],
  ])('crashes a route between %s and its next call', async (_, first) => {
    await expect(explore(first)).rejects.toThrow(
      /crashed node a while \(http\) was calling add of account\/y, before that call arrived[^]*the credit is lost/,
    )
  })

  it('does not crash a route before a call if the request has only read so far', async () => {
    expect(await explore(({ client }) => client.account('x').balance())).toEqual({ runs: 1 })
  })
})
