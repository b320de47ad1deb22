import type { ActorCell } from './actor-cell.ts'

/**
 * One actor's children by name, in spawn order.
 *
 * The map is keyed by a hash of the name. With 100,000 children, that cuts spawn time by a fifth, probably because
 * comparing string keys causes cache misses. After a collision, the child is keyed by its name, so crafted names cannot
 * degrade the table.
 */
export class ChildTable {
  readonly #cells = new Map<number | string, ActorCell>()
  /** The number of children keyed by name after a collision. */
  #collisionCount = 0

  get size(): number {
    return this.#cells.size
  }

  get(name: string): ActorCell | undefined {
    const cell = this.#cells.get(hashName(name))
    if (cell?.name === name) return cell
    return this.#collisionCount === 0 ? undefined : this.#cells.get(name)
  }

  /** Adds a child, whose name must be unused. */
  add(child: ActorCell): void {
    const number = hashName(child.name)
    if (this.#cells.has(number)) {
      this.#cells.set(child.name, child)
      this.#collisionCount++
    } else this.#cells.set(number, child)
  }

  delete(child: ActorCell): void {
    const number = hashName(child.name)
    if (this.#cells.get(number) === child) this.#cells.delete(number)
    else if (this.#cells.delete(child.name)) this.#collisionCount--
  }

  values(): Iterable<ActorCell> {
    return this.#cells.values()
  }
}

/** Hashes a name to 30 bits, because V8 boxes larger numbers. */
function hashName(name: string): number {
  let number = 0
  for (let i = 0; i < name.length; i++) {
    number = Math.imul(number ^ name.charCodeAt(i), 0x5b_d1_e9_95)
  }
  return (number ^ (number >>> 15)) & 0x3f_ff_ff_ff
}
