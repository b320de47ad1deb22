import type { ActorRef, Behavior } from '@troupe/actor'
import {
  DurableState,
  type DurableStateOptions,
  Effect,
  memoryStore,
  type MemoryStoreOptions,
  Persistence,
  type PersistenceOptions,
} from '@troupe/persistence'
import { ActorTestKit, type ActorTestKitOptions } from '@troupe/testkit'

export type Command =
  | { readonly type: 'Deposit'; readonly amount: number; readonly replyTo: ActorRef<number> }
  | { readonly type: 'Balance'; readonly replyTo: ActorRef<number> }
  | { readonly type: 'Close'; readonly replyTo: ActorRef<number> }
  | { readonly type: 'Rest' }

export interface Account {
  readonly balance: number
}

/** The account that the tests of this folder use. */
export function account(
  id: string,
  more: Partial<DurableStateOptions<Command, Account>> = {},
): Behavior<Command> {
  return DurableState.behavior<Command, Account>({
    id,
    empty: { balance: 0 },
    onCommand: ({ balance }, command) => {
      switch (command.type) {
        case 'Deposit':
          return Effect.persist({ balance: balance + command.amount }, (state) =>
            command.replyTo.tell(state.balance),
          )
        case 'Balance':
          return Effect.reply(command.replyTo, balance)
        case 'Close':
          return Effect.delete((state) => command.replyTo.tell(state.balance))
        case 'Rest':
          return Effect.stop
      }
    },
    ...more,
  })
}

/** A kit whose system has a store in memory. */
export function persistentKit(
  options: Partial<PersistenceOptions> & MemoryStoreOptions = {},
  kitOptions: ActorTestKitOptions = {},
) {
  const { fault, store = memoryStore(fault === undefined ? {} : { fault }), ...settings } = options
  const kit = ActorTestKit.create(kitOptions)
  const persistence = Persistence.start(kit.system, { store, ...settings })
  const replies = kit.createProbe<number>()
  return {
    kit,
    store,
    persistence,
    replies,
    deposit: (ref: ActorRef<Command>, amount: number) =>
      ref.tell({ type: 'Deposit', amount, replyTo: replies.ref }),
    askBalance: (ref: ActorRef<Command>) => ref.tell({ type: 'Balance', replyTo: replies.ref }),
    [Symbol.asyncDispose]: () => kit.shutdown(),
  }
}
