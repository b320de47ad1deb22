// The value of the `mirrors` fixture.
import { HybridClock } from '@troupe/crdt'
import { type Version, VersionedMap } from '@troupe/crdt/spi'
import { order } from './crdt-samples.ts'

export const VERSION: Version = { era: 1, generation: 300, revision: 2 ** 35 }
export const REMOVED_AT = 1.75e12

export function mirrorOf(replica: string): VersionedMap<unknown> {
  return VersionedMap.create(new HybridClock(replica, { wallMs: () => REMOVED_AT }))
}

/** Returns a mirror with a value, a value that has replaced another one of its version, and a removal. */
export function filledMirror(): VersionedMap<unknown> {
  const mirror = mirrorOf('a')
  mirror.setVersion('zoë', VERSION, order(1))
  for (const value of ['first', 'second']) mirror.setVersion('replaced', VERSION, value)
  mirror.setVersion('removed', VERSION, undefined)
  return mirror
}
