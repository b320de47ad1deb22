import type { ActorRef } from '@troupe/actor'
import { DurableState, Effect, Persistence } from '@troupe/persistence'
import type { PersistenceStore } from '@troupe/persistence'
import { ClusterSharding, EntityType, type Shards } from '@troupe/sharding'
import { faults, type Simulation } from '@troupe/testkit/simulation'
import { expect } from 'vitest'

// A bank: accounts that outlive the nodes they live on.

export interface Deposit {
  /** The same for every attempt to make this deposit. */
  readonly transfer: string
  readonly amount: number
  readonly replyTo: ActorRef<number>
}

interface Account {
  readonly balance: number
  /** Of transfers that are in the balance, the newest ones. */
  readonly transfers: readonly string[]
}

export const AccountEntity = EntityType.create<Deposit>('account', ({ id, epoch }) =>
  DurableState.behavior<Deposit, Account>({
    id: `account|${id}`,
    epoch,
    empty: { balance: 0, transfers: [] },
    onCommand: ({ balance, transfers }, { transfer, amount, replyTo }) => {
      if (transfers.includes(transfer)) return Effect.reply(replyTo, balance)
      const next = {
        balance: balance + amount,
        transfers: [...transfers, transfer].slice(-100),
      }
      return Effect.persist(next, (account) => replyTo.tell(account.balance))
    },
  }),
)

/**
 * Nodes crash, links break, the cluster is split, while deposits are sent again until they are
 * confirmed, to accounts that live now here and now there: each must count exactly once. In the end all
 * nodes crash together, in half of the worlds their clocks are set back, and the accounts are as they were.
 */
export async function everyDepositCountsOnce(
  world: Simulation,
  store: PersistenceStore,
): Promise<void> {
  const { nodes, clock, cluster, random } = world
  const accounts = new Map<string, Shards<Deposit>>()
  await world.onStart((node) => {
    Persistence.start(node.system, { store })
    accounts.set(node.name, ClusterSharding.get(node.system).start(AccountEntity))
  })

  const expected = new Map(IDS.map((id) => [id, 0]))
  const deposit = async (id: string, transfer: string, amount: number): Promise<number> => {
    for (let attempt = 0; ; attempt++) {
      const node = nodes[attempt % nodes.length]
      if (attempt > 300) throw new Error(`${transfer} to ${id} was never confirmed`)
      const ref = node?.isStarted === true ? accounts.get(node.name)?.entityRef(id) : undefined
      if (ref !== undefined && node !== undefined) {
        const answer = ref.ask<number>((replyTo) => ({ transfer, amount, replyTo }), {
          timeoutMs: 1_000,
        })
        const balance = await node.whileRunning(answer).catch(() => undefined)
        if (balance !== undefined) return balance
      }
      await clock.advance('200ms')
    }
  }
  const draws = random('deposits')
  const customers = IDS.map(async (id) => {
    for (let i = 0; i < 15; i++) {
      const amount = 1 + draws.below(100)
      await clock.advance(draws.below(2_000))
      await deposit(id, `${id}-${i}`, amount)
      expected.set(id, (expected.get(id) ?? 0) + amount)
    }
  })
  const plan = faults.plan(random('faults'), { nodes, duration: '25s' })
  await Promise.all([faults.play(world, plan), ...customers])

  // All by as much: nodes whose clocks are hours apart refuse each other's replicated values.
  const clocks = random('clocks')
  const backMs = clocks.below(2) * clocks.below(24 * 3_600_000)
  for (const node of nodes) {
    node.crash()
    node.jumpWall(-backMs)
  }
  await Promise.all(nodes.map((node) => node.start()))
  await clock.until(() => cluster.isFormed(), '120s', 'a cluster of all nodes')
  const balances = await Promise.all(IDS.map(async (id) => [id, await deposit(id, 'last', 0)]))
  expect(Object.fromEntries(balances)).toEqual(Object.fromEntries(expected))
}

const IDS = ['ann', 'bob', 'cat', 'dan']
