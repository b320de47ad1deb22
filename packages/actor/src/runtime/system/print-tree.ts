import { typeOf } from '../../api/dead-letters.ts'
import type { ActorCell } from '../cell/actor-cell.ts'
import { DEAD, IDLE, NOT_STARTED } from '../cell/cell-status.ts'
import { mailboxSize } from '../mailbox/operations.ts'

const ACTORS_MAX = 1_000
/** Only this many of an actor's oldest children are printed. */
const CHILDREN_MAX = 20

/**
 * Renders the tree below `root`, one actor per line, oldest children first. Each line has the name, state, and numbers
 * of queued messages, stashed messages and children.
 *
 * At most `ACTORS_MAX` actors are printed, so it is safe with a million actors. Those near the root take precedence,
 * and omissions are marked.
 */
export function printTree(root: ActorCell): string {
  const shown = selectActorsToPrint(root)
  const lines: string[] = []
  print(root, shown, '', '', lines)
  return lines.join('\n')
}

/** Selects the actors to print, breadth first, and maps each to its selected children. */
function selectActorsToPrint(root: ActorCell): Map<ActorCell, ActorCell[]> {
  const shown = new Map<ActorCell, ActorCell[]>([[root, []]])
  // Iterating a Map also visits the entries added meanwhile.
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
  lines.push(
    `${lead}${cell.parent === null ? '/' : cell.name}  ${describeCell(cell, count).join(', ')}`,
  )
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

function describeCell(cell: ActorCell, children: number): string[] {
  const { extras } = cell
  const waiting = mailboxSize(cell)
  const stashed = extras?.stash?.size ?? 0
  return [
    describeActivity(cell),
    ...(waiting > 0 ? [`${waiting} waiting`] : []),
    ...(stashed > 0 ? [`${stashed} stashed`] : []),
    ...(children > 0 ? [children === 1 ? '1 child' : `${children} children`] : []),
  ]
}

export function describeActivity({ status, extras, handler }: ActorCell): string {
  const held = extras?.suspension
  if (status === DEAD) return 'stopped'
  switch (held) {
    case 'Awaiting':
      return `awaiting the promise of ${typeOf(extras?.awaitedMessage)}`
    case 'Restarting':
      return extras?.isBackingOff === true ? 'restarting after a pause' : 'restarting'
    case 'Stopping':
      return 'stopping'
    case undefined:
      if (handler === NOT_STARTED) return 'starting'
      return status === IDLE ? 'idle' : 'busy'
    default:
      return held satisfies never
  }
}
