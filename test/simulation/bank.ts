import { type ActorRef, type Behavior, Behaviors } from '@troupe/actor'
import type { Simulation } from '@troupe/testkit/simulation'
import { faults } from '@troupe/testkit/simulation'
import { expect } from 'vitest'

// A bank: accounts on two nodes, and transfers between them over a network
// that breaks.

export type Account = Deposit | GetBalance
interface Deposit {
  readonly type: 'Deposit'
  /** The same for every attempt to make this deposit. */
  readonly transfer: string
  readonly amount: number
  readonly replyTo: ActorRef<'Deposited'>
}
interface GetBalance {
  readonly type: 'GetBalance'
  readonly replyTo: ActorRef<number>
}

/** Adds whatever comes: a deposit whose answer was lost, and that is sent again, counts twice. */
export function carelessAccount(balance = 0): Behavior<Account> {
  return Behaviors.receive((message) => {
    if (message.type === 'GetBalance') {
      message.replyTo.tell(balance)
      return Behaviors.same
    }
    message.replyTo.tell('Deposited')
    return carelessAccount(balance + message.amount)
  })
}

/** Remembers which transfers it has seen, and answers for them again without adding them. */
export function carefulAccount(
  balance = 0,
  seen: ReadonlySet<string> = new Set(),
): Behavior<Account> {
  return Behaviors.receive((message) => {
    if (message.type === 'GetBalance') {
      message.replyTo.tell(balance)
      return Behaviors.same
    }
    message.replyTo.tell('Deposited')
    if (seen.has(message.transfer)) return Behaviors.same
    return carefulAccount(balance + message.amount, new Set(seen).add(message.transfer))
  })
}

/** Transfers that are sent again until they are answered: each must count exactly once. */
export function everyTransferCountsOnce(account: () => Behavior<Account>) {
  return async (world: Simulation): Promise<void> => {
    const { nodes, clock, random, workload } = world
    const [branch, headOffice] = nodes
    const atHeadOffice = headOffice.system.systemActorOf(account(), 'account')
    const ref = headOffice.refFor(branch, atHeadOffice)

    const draws = random('transfers')
    const planned = Array.from({ length: 30 }, (_, i) => ({
      transfer: `transfer ${i}`,
      atMs: i * 1_000,
      amount: 1 + draws.below(100),
    }))
    const transfers = workload('transfers', planned)
    const transferAll = transfers.map(async ({ transfer, amount, atMs }) => {
      await clock.advance(atMs)
      for (let isDone = false; !isDone;) {
        isDone = await ref
          .ask<'Deposited'>((replyTo) => ({ type: 'Deposit', transfer, amount, replyTo }), {
            timeoutMs: 1_000,
          })
          .then(
            () => true,
            () => false,
          )
      }
    })
    const plan = faults.plan(random('faults'), {
      nodes,
      duration: '30s',
      kinds: ['BreakLinks', 'Stall', 'Slow', 'OneWayCut'],
      lastsAtMost: '4s',
    })
    await Promise.all([faults.play(world, plan), ...transferAll])

    const balance = await atHeadOffice.ask<number>((replyTo) => ({ type: 'GetBalance', replyTo }), {
      timeoutMs: 1_000,
    })
    expect(balance).toBe(transfers.reduce((sum, { amount }) => sum + amount, 0))
  }
}
