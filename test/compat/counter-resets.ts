// The values of the fixture `counter-resets-0.13.0.json`.
import { encodeState, HybridClock, mergeState, PNCounterMap } from '@troupe/crdt'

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
