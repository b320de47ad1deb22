import { ActorTimer } from '../timers/actor-timers.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { PromiseRef } from '../refs/promise-ref.ts'
import { Special } from '../mailbox/special.ts'
import { SystemMessage } from '../refs/internal-ref.ts'

/**
 * One of each kind of object that comes and goes, kept for as long as the system lives.
 *
 * V8 forgets the layout of objects of which none is alive at a major collection, and with it all
 * machine code that was compiled for them. So each collection between two asks would make the next
 * ten thousand of them slow.
 */
export function specimens(cell: ActorCell): readonly unknown[] {
  return [
    PromiseRef.specimen(cell),
    new ActorTimer(cell, '', undefined),
    new Special('Stop'),
    new SystemMessage('Stop'),
  ]
}
