import { typeOf } from '../dead-letters.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { DEAD, IDLE, NOT_STARTED } from '../cell/cell-status.ts'
import { mailboxSize } from '../mailbox/mailbox.ts'

const ACTORS_MAX = 1_000
/** Most children of one actor, the oldest. */
const CHILDREN_MAX = 20

/**
 * The actors from `root` down, one a line, oldest children first: its name, what it is doing, how
 * many messages wait for it, how many it has put aside, how many children it has.
 *
 * Never more than `ACTORS_MAX`, so it may be called in a process with a million actors. Actors
 * near the root are printed first when not all can be: what is cut off is said where it was.
 */
export function printTree(root: ActorCell): string {
  const shown = chosen(root)
  const lines: string[] = []
  print(root, shown, '', '', lines)
  return lines.join('\n')
}

/** The children to be printed of each actor to be printed; level by level, until there are enough. */
function chosen(root: ActorCell): Map<ActorCell, ActorCell[]> {
  const shown = new Map<ActorCell, ActorCell[]>([[root, []]])
  // A map can be added to while it is walked: the walk comes to what was added.
  for (const [cell, children] of shown) {
    for (const child of cell.extras?.children?.values() ?? []) {
      if (children.length >= CHILDREN_MAX || shown.size >= ACTORS_MAX) break
      children.push(child)
      shown.set(child, [])
    }
  }
  return shown
}

function print(
  cell: ActorCell,
  shown: ReadonlyMap<ActorCell, ActorCell[]>,
  lead: string,
  indent: string,
  lines: string[],
): void {
  const children = shown.get(cell) ?? []
  const count = cell.extras?.children?.size ?? 0
  const hidden = count - children.length
  lines.push(`${lead}${cell.parent === null ? '/' : cell.name}  ${facts(cell, count).join(', ')}`)
  children.forEach((child, index) => {
    const isLast = hidden === 0 && index === children.length - 1
    print(
      child,
      shown,
      `${indent}${isLast ? '└─ ' : '├─ '}`,
      `${indent}${isLast ? '   ' : '│  '}`,
      lines,
    )
  })
  if (hidden > 0) lines.push(`${indent}└─ … ${hidden} more`)
}

function facts(cell: ActorCell, children: number): string[] {
  const { extras } = cell
  const waiting = mailboxSize(cell)
  const stashed = extras?.stash?.size ?? 0
  return [
    doing(cell),
    ...(waiting > 0 ? [`${waiting} waiting`] : []),
    ...(stashed > 0 ? [`${stashed} stashed`] : []),
    ...(children > 0 ? [children === 1 ? '1 child' : `${children} children`] : []),
  ]
}

export function doing({ status, extras, handler }: ActorCell): string {
  const held = extras?.held
  if (status === DEAD) return 'stopped'
  switch (held) {
    case 'Awaiting':
      return `awaiting the promise of ${typeOf(extras?.awaited)}`
    case 'Restarting':
      return extras?.pausing === true ? 'restarting after a pause' : 'restarting'
    case 'Stopping':
      return 'stopping'
    case undefined:
      if (handler === NOT_STARTED) return 'starting'
      return status === IDLE ? 'idle' : 'busy'
    default:
      return held satisfies never
  }
}
