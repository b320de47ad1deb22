// The values of the `counter-resets` fixture.
import { encodeState, HybridClock, mergeState, PNCounterMap, ResettableCounter } from '@troupe/crdt'

export const counterMapOf = (replica: string): PNCounterMap<string> =>
  PNCounterMap.create(new HybridClock(replica, { wallMs: () => 1 }))

/** Returns a map with every kind of note that a counter's payload can have. */
export function mapWithResets(): PNCounterMap<string> {
  const [a, b, gone] = [counterMapOf('a'), counterMapOf('b'), counterMapOf('gone')]
  const merge = (into: PNCounterMap<string>, from: PNCounterMap<string>): void =>
    void mergeState(into, encodeState(from))
  gone.decrement('taken', 7)
  for (const key of ['applied', 'pending', 'removed']) b.increment(key, 1_000)
  merge(a, gone)
  merge(a, b)
  a.prune('gone', 'a')
  a.remove('applied')
  b.increment('applied', 2)
  merge(b, a)
  b.increment('plain', 5)
  for (const key of ['pending', 'removed']) a.remove(key)
  b.increment('pending', 3)
  merge(a, b)
  return a
}

export const resettableOf = (replica: string): ResettableCounter =>
  ResettableCounter.create(new HybridClock(replica, { wallMs: () => 1 }))

/** Returns a replica that has reset a count of 1,000, and the writer of that count, which has added 3 meanwhile. */
export function resetAndWriter(): readonly ResettableCounter[] {
  const [resetter, writer] = [resettableOf('a'), resettableOf('b')]
  writer.increment(1_000)
  mergeState(resetter, encodeState(writer))
  resetter.reset()
  writer.increment(3)
  return [resetter, writer]
}
