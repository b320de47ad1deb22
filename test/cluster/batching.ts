import { type ActorContext, type Behavior, Behaviors } from 'troupe/actor'

/** Charges each amount at once, and keeps it in the stash until `PostStop` writes the batch. Throws for a negative one. */
export function batching(
  context: ActorContext<number>,
  charged: number[],
  written: number[],
): Behavior<number> {
  const batch = context.stash(10)
  return Behaviors.receive(
    (cents) => {
      if (cents < 0) throw new Error('a negative amount')
      charged.push(cents)
      batch.stash(cents)
      return Behaviors.same
    },
    (signal) => {
      if (signal.type === 'PostStop') batch.forEach((cents) => written.push(cents))
      return Behaviors.same
    },
  )
}

/** The same, but the `close` of a resource writes the batch, once `flushed` has resolved. */
export function batchingUntilClose(
  context: ActorContext<number>,
  charged: number[],
  written: number[],
  flushed: () => unknown = () => {},
): Behavior<number> {
  const batch = context.stash(10)
  const close = async () => {
    await flushed()
    batch.forEach((cents) => written.push(cents))
  }
  return Behaviors.withResource({ open() {}, close }, () =>
    Behaviors.receive((cents) => {
      if (cents < 0) throw new Error('a negative amount')
      charged.push(cents)
      batch.stash(cents)
      return Behaviors.same
    }),
  )
}
