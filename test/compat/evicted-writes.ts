// The values of the `evicted-writes` fixture: what an evicted node leaves in the store.
import { encodeState, HybridClock, LWWRegister } from '@troupe/crdt'
import { LayoutWriter } from '@troupe/crdt/spi'
import {
  encodeChanges,
  encodeEvictedRecord,
  type EvictedChange,
} from '../../packages/replicator/src/wire/evicted-record.ts'
import { counterOf } from './spent-ids.ts'

export const EVICTED_NODES = ['a:1#uid-1', 'b:1#uid-2']
export const DELETION: EvictedChange = { type: 'Deletion', name: 'two words', deletedAt: 1.75e12 }
/** Needs a layout, for the order of its properties and for the Buffer. */
export const OFFER = { z: 'thé', a: Buffer.of(0, 128, 255) }

export function registerOf(replica: string): LWWRegister<typeof OFFER> {
  return LWWRegister.create(new HybridClock(replica, { wallMs: () => 1 }))
}

/** Returns a record with two pages: a delta with a layout, and then one without a layout and a deletion. */
export function evictedRecord(): string {
  const [register, counter, writer] = [registerOf('uid-1'), counterOf('uid-2'), new LayoutWriter()]
  register.set(OFFER)
  register.writeChanges(writer, 0, Infinity)
  counter.increment(2 ** 35)
  const pages: EvictedChange[][] = [
    [
      {
        type: 'Delta',
        name: 'offre/é',
        mayCreate: true,
        valueType: register.typeName,
        layout: writer.layout(),
        state: writer.finish(),
      },
    ],
    [
      {
        type: 'Delta',
        name: 'views',
        mayCreate: false,
        valueType: counter.typeName,
        state: encodeState(counter),
      },
      DELETION,
    ],
  ]
  return encodeEvictedRecord(
    pages.map((changes, i) => ({ node: EVICTED_NODES[i]!, changes: encodeChanges(changes) })),
  )
}
