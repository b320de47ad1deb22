/** Bugs in how actors wait: for a reply, a lock, a deadline or a quorum. */
import assert from 'node:assert/strict'
import { actor, defineApp, refOf } from 'troupe'
import { type ActorRef, type Behavior, Behaviors, request } from 'troupe/actor'
import { Effect, EventSourced } from 'troupe/persistence'
import { EntityType } from 'troupe/sharding'
import type { Twins } from './twins.ts'

type Price = { type: 'Price'; item: string; cents: number }
type Quote = { type: 'Quote'; item: string; replyTo: ActorRef<number | undefined> }
type GiveUp = { type: 'GiveUp' }

const priceOf = (item: string): number => item.length * 100

const Catalog = EntityType.create<{ type: 'GetPrice'; item: string; replyTo: ActorRef<Price> }>(
  'catalog',
  () =>
    Behaviors.receive(({ item, replyTo }) => {
      replyTo.tell({ type: 'Price', item, cents: priceOf(item) })
      return Behaviors.same
    }),
)

const lateReply: Twins = {
  bug: 'a late reply taken for a new one',
  foundBy: /delayed GetPrice from desk\/d to catalog\/c/,
  create(isFixed) {
    const Desk = EntityType.create<Quote>('desk', () =>
      Behaviors.setup<Quote | GiveUp | { type: 'Priced'; price: Price }>((context) => {
        const replyTo = context.messageAdapter((price: Price) => ({ type: 'Priced', price }))
        let pending: Quote | undefined
        const answer = (cents: number | undefined): void => {
          pending?.replyTo.tell(cents)
          pending = undefined
          context.timers.cancel('deadline')
        }
        return Behaviors.receive((message) => {
          if (message.type === 'Quote') {
            pending = message
            refOf(context, Catalog, 'c').tell({ type: 'GetPrice', item: message.item, replyTo })
            context.timers.startSingleTimer('deadline', { type: 'GiveUp' }, 3_000)
          } else if (message.type === 'GiveUp') answer(undefined)
          else if (!isFixed || message.price.item === pending?.item) answer(message.price.cents)
          return Behaviors.same
        })
      }),
    )
    return {
      app: defineApp({ name: 'quotes', entities: { desk: Desk, catalog: Catalog } }),
      async scenario(t) {
        const quote = (item: string) =>
          request(refOf(t.nodes[0], Desk, 'd'), { type: 'Quote', item }).catch(() => undefined)
        await quote('tea')
        // The bug shows only if a request is pending when the late reply arrives.
        let cents: number | undefined
        for (let attempt = 0; attempt < 6; attempt++) cents ??= await quote('coffee')
        if (cents !== undefined) assert.equal(cents, priceOf('coffee'), 'the price of another item')
      },
    }
  },
}

const missingTimeout: Twins = {
  bug: 'a missing timeout',
  foundBy: /lost GetPrice from desk\/d to catalog\/c/,
  create(isFixed) {
    type Message = Quote | Price | GiveUp
    const Desk = EntityType.create<Quote>('desk', () =>
      Behaviors.setup<Message>((context) => {
        const stash = context.stash(10)
        const catalog = refOf(context, Catalog, 'c')
        const idle: Behavior<Message> = Behaviors.receive((message) => {
          if (message.type !== 'Quote') return Behaviors.same
          const getPrice = (replyTo: ActorRef<Price>) => ({
            type: 'GetPrice' as const,
            item: message.item,
            replyTo,
          })
          if (isFixed)
            context.ask(
              catalog,
              getPrice,
              { timeoutMs: 3_000 },
              (price) => price,
              () => ({ type: 'GiveUp' }),
            )
          else catalog.tell(getPrice(context.self))
          return waiting(message)
        })
        const waiting = (quote: Quote): Behavior<Message> =>
          Behaviors.receive((message) => {
            if (message.type === 'Quote') {
              stash.stash(message)
              return Behaviors.same
            }
            quote.replyTo.tell(message.type === 'Price' ? message.cents : undefined)
            return stash.unstashAll(idle)
          })
        return idle
      }),
    )
    return {
      app: defineApp({ name: 'quotes', entities: { desk: Desk, catalog: Catalog } }),
      async scenario(t) {
        const quote = () =>
          request(refOf(t.nodes[0], Desk, 'd'), { type: 'Quote', item: 'tea' }).catch(
            () => undefined,
          )
        // Each of two faults can make one request fail.
        for (let faults = 0; faults < 2; faults++) {
          if ((await quote()) !== undefined) return
          await t.clock.advance('20s')
        }
        assert.equal(await quote(), priceOf('tea'), 'the desk is stuck')
      },
    }
  },
}

const lockWithoutExpiry: Twins = {
  bug: 'a lock that never expires',
  foundBy: /delayed Acquire from job\/first to lock/,
  create(isFixed) {
    type Command =
      | { type: 'Acquire'; job: string; replyTo: ActorRef<'Granted' | 'Busy'> }
      | { type: 'Release'; job: string }
    const Lock = actor<Command>(
      'lock',
      () => {
        let holder: string | undefined
        return Behaviors.receive((message, context) => {
          if (message.type === 'Release') {
            if (holder === message.job) holder = undefined
          } else if (holder !== undefined) message.replyTo.tell('Busy')
          else {
            holder = message.job
            if (isFixed)
              context.timers.startSingleTimer('expiry', { type: 'Release', job: holder }, 5_000)
            message.replyTo.tell('Granted')
          }
          return Behaviors.same
        })
      },
      { singleton: true },
    )
    const Job = EntityType.create<{ type: 'Run'; replyTo: ActorRef<string> }>(
      'job',
      ({ id: job }) =>
        Behaviors.receive(async ({ replyTo }, context) => {
          const lock = refOf(context, Lock)
          const outcome = await request(lock, { type: 'Acquire', job }, { timeoutMs: 2_000 }).catch(
            () => 'Unknown',
          )
          if (outcome === 'Granted') lock.tell({ type: 'Release', job })
          replyTo.tell(outcome)
          return Behaviors.same
        }),
    )
    return {
      app: defineApp({ name: 'jobs', entities: { job: Job }, actors: [Lock] }),
      async scenario(t) {
        const run = (job: string) =>
          request(refOf(t.nodes[0], Job, job), { type: 'Run' }).catch(() => 'Unknown')
        await run('first')
        await t.clock.advance('22s')
        assert.notEqual(await run('second'), 'Busy', 'the lock is still held')
      },
    }
  },
}

const timerLostInRecovery: Twins = {
  bug: 'a timer that recovery does not restart',
  foundBy: /crashed node . after seat\/s replied to Hold/,
  create(isFixed) {
    type Command = { type: 'Hold'; replyTo: ActorRef<'Held' | 'Taken'> } | { type: 'Expire' }
    const Seat = EntityType.create<Command>('seat', ({ id, epoch }) =>
      Behaviors.setup((context) => {
        const startExpiry = (): void =>
          context.timers.startSingleTimer('expiry', { type: 'Expire' }, 5_000)
        return EventSourced.behavior<Command, { type: 'Held' | 'Expired' }, { isHeld: boolean }>({
          id: `seat|${id}`,
          epoch,
          empty: { isHeld: false },
          onCommand({ isHeld }, command) {
            if (command.type === 'Expire') return Effect.persist({ type: 'Expired' })
            if (isHeld) return Effect.reply(command.replyTo, 'Taken')
            return Effect.persist({ type: 'Held' }, () => {
              startExpiry()
              command.replyTo.tell('Held')
            })
          },
          onEvent: (_, { type }) => ({ isHeld: type === 'Held' }),
          onRecovered({ isHeld }) {
            if (isFixed && isHeld) startExpiry()
          },
        })
      }),
    )
    return {
      app: defineApp({ name: 'seats', entities: { seat: Seat } }),
      async scenario(t) {
        const hold = () =>
          request(refOf(t.nodes[0], Seat, 's'), { type: 'Hold' }).catch(() => 'Unknown')
        await hold()
        await t.clock.advance('6s')
        // After each of two crashes, this request recovers the seat, and the hold starts over.
        for (let crashes = 0; crashes < 2; crashes++) {
          if ((await hold()) !== 'Taken') return
          await t.clock.advance('6s')
        }
        assert.notEqual(await hold(), 'Taken', 'the hold never expires')
      },
    }
  },
}

const voteCountedTwice: Twins = {
  bug: 'a quorum that counts replies instead of voters',
  foundBy: /delayed Review from .* to reviewer\/ann/,
  create(isFixed) {
    type Approval = { type: 'Approval'; by: string }
    const Reviewer = EntityType.create<{ type: 'Review'; replyTo: ActorRef<Approval> }>(
      'reviewer',
      ({ id }) =>
        Behaviors.receive(({ replyTo }) => {
          if (id === 'ann') replyTo.tell({ type: 'Approval', by: id })
          return Behaviors.same
        }),
    )
    const ballot = (replyTo: ActorRef<'Approved'>) =>
      Behaviors.setup<Approval | { type: 'Remind' }>((context) => {
        const approvals: string[] = []
        const askMissing = (): void => {
          for (const id of ['ann', 'bob'])
            if (!approvals.includes(id))
              refOf(context, Reviewer, id).tell({ type: 'Review', replyTo: context.self })
        }
        askMissing()
        context.timers.startSingleTimer('remind', { type: 'Remind' }, 5_000)
        return Behaviors.receive((message) => {
          if (message.type === 'Remind') askMissing()
          else if (!isFixed || !approvals.includes(message.by)) approvals.push(message.by)
          if (approvals.length < 2) return Behaviors.same
          replyTo.tell('Approved')
          return Behaviors.stopped
        })
      })
    const Payout = EntityType.create<{ type: 'Submit'; replyTo: ActorRef<'Approved'> }>(
      'payout',
      () =>
        Behaviors.receive(({ replyTo }, context) => {
          context.spawn(ballot(replyTo), 'ballot')
          return Behaviors.same
        }),
    )
    return {
      app: defineApp({ name: 'payouts', entities: { payout: Payout, reviewer: Reviewer } }),
      async scenario(t) {
        const bank = t.createProbe<'Approved'>()
        refOf(t.nodes[0], Payout, 'p').tell({ type: 'Submit', replyTo: bank.ref })
        await bank.expectNoMessage(17_000)
      },
    }
  },
}

export const protocolTwins: readonly Twins[] = [
  lateReply,
  missingTimeout,
  lockWithoutExpiry,
  timerLostInRecovery,
  voteCountedTwice,
]
