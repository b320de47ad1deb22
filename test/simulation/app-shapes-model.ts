/** What each entity must hold, by logical field. It knows no stored name, and nothing of the record of shapes. */
import { isDeepStrictEqual } from 'node:util'
import {
  type Field,
  fieldsIn,
  isInState,
  isLeaf,
  type Kind,
  type Operation,
  PARTS,
  pathOf,
  type Release,
  type Snapshot,
  STATE,
  valueOf,
  type Values,
  writtenBy,
} from './app-shapes-release.ts'

/** A value, with the version of the release that has written or declared it. */
interface Cell {
  readonly number: number
  readonly kind: Kind
  readonly version: number
}

/** A state, row or entry. A field without a cell was never written there. */
interface Stored {
  readonly version: number
  readonly cells: Map<number, Cell | 'Deleted'>
}

/** The initial values that a field may be filled with in one version. */
interface Fills {
  cells: (Cell & { readonly release: number })[]
  isSettled: boolean
}

export type Count = (situation: string) => void

export class Model {
  readonly #count: Count
  /** By entity, then by the id of the part, then by key. The state has the empty key. */
  readonly #stored = new Map<string, Map<number, Map<string, Stored>>>()
  /** By field, then by version. Rows and entries have only the version 1. */
  readonly #fills = new Map<number, Map<number, Fills>>()
  /** The fields whose initial value never settles, because their kind has changed or they were given up. */
  readonly unsettled = new Set<number>()

  constructor(count: Count) {
    this.#count = count
  }

  /** Notes that `release` may serve calls. Until a field has taken effect, each release fills in its own value. */
  serve(release: Release): void {
    for (const field of release.fields) {
      const fills = this.#fillsOf(release, field)
      if (!fills.isSettled || this.unsettled.has(field.id))
        fills.cells.push({ ...initialOf(release, field), release: release.number })
    }
  }

  /** Notes that a canary has gone without taking effect, so that its initial values count no more. */
  withdraw(release: Release): void {
    for (const field of release.fields) {
      const fills = this.#fillsOf(release, field)
      fills.cells = fills.cells.filter((each) => each.release !== release.number)
    }
  }

  /** Notes that all nodes run `release`. */
  settle(release: Release): void {
    for (const field of release.fields) this.#fillsOf(release, field).isSettled = true
  }

  has(id: string): boolean {
    return this.#part(id, STATE).has('')
  }

  /** Throws if `release` has read a wrong value. */
  check(id: string, release: Release, { state, parts }: Snapshot): void {
    this.checkState(id, release, state)
    for (const part of fieldsIn(release, PARTS)) this.checkPart(id, release, part, parts[part.id]!)
  }

  checkState(id: string, release: Release, state: Values): void {
    this.#match(id, release, STATE, this.#part(id, STATE).get('') ?? fresh(release), state)
  }

  checkPart(id: string, release: Release, part: Field, rows: Record<string, Values>): void {
    const stored = this.#part(id, part.id)
    const [keys, expected] = [Object.keys(rows).sort(), [...stored.keys()].sort()]
    if (!isDeepStrictEqual(keys, expected))
      throw new Error(
        `wrong keys: ${id} has [${keys.join()}] in ${part.name}, not [${expected.join()}]`,
      )
    for (const [key, row] of stored) this.#match(`${id}/${key}`, release, part.id, row, rows[key]!)
  }

  /** Applies an operation that `release` has confirmed. Each value that it has read and written back is now stored. */
  apply(id: string, release: Release, operation: Operation, before: Snapshot): void {
    const write = (part: number, key: string, seen: Values | undefined): void => {
      const old = seen && this.#part(id, part).get(key)
      const { cells } = old ?? fresh(release)
      if (old) for (const each of this.#match(id, release, part, old, seen)) cells.set(...each)
      const change = (parent: number): void => {
        for (const field of fieldsIn(release, parent))
          if (operation.deletes.includes(field.id)) cells.set(field.id, 'Deleted')
          else if (!isLeaf(field)) change(field.id)
          else if (operation.sets.includes(field.id))
            cells.set(field.id, {
              ...initialOf(release, field),
              number: writtenBy(operation, field),
            })
      }
      change(part)
      this.#part(id, part).set(key, { version: part === STATE ? release.version : 1, cells })
    }
    write(STATE, '', before.state)
    for (const { id: part, kind } of fieldsIn(release, PARTS)) {
      if (!operation.parts.includes(part)) continue
      const key = kind === 'stream' ? String(this.#part(id, part).size) : operation.key
      write(part, key, operation.replacesRow ? undefined : before.parts[part]![key])
    }
  }

  /** Returns the cell that each field below `parent` shows in `actual`. Throws if one shows none that it may. */
  #match(id: string, release: Release, parent: number, stored: Stored, actual: Values) {
    return fieldsIn(release, parent).flatMap((field): [number, Cell][] => {
      const [cell, value] = [stored.cells.get(field.id), actual[field.name]]
      const place = isInState(release, field.id)
        ? parent === STATE
          ? 'top-level'
          : 'nested'
        : 'row'
      const fail = (expected: unknown[]): never => {
        const [path, texts] = [
          pathOf(release, field.id),
          expected.map((each) => JSON.stringify(each)),
        ]
        const origin = cell === undefined ? 'filled' : cell === 'Deleted' ? 'deleted' : 'stored'
        throw new Error(
          `wrong value of a ${origin} ${place} field: release ${release.number} reads ${path.join('.')} of ${id} (version ${stored.version}) as ${JSON.stringify(value)}, not ${texts.map(String).join(' or ')}`,
        )
      }
      if (cell === 'Deleted') {
        this.#count(`read a deleted ${place} field`)
        return value === undefined ? [] : fail([undefined])
      }
      if (!isLeaf(field))
        return value ? this.#match(id, release, field.id, stored, value as Values) : fail([{}])
      const allowed = (cell ? [cell] : this.#filled(field, stored)).map((each) =>
        migrated(release, field, each),
      )
      const values = allowed.map(({ kind, number }) => valueOf(field, kind, number))
      const found =
        allowed[values.findIndex((each) => isDeepStrictEqual(each, value))] ?? fail(values)
      if (!cell) this.#count(`read a filled ${place} field`)
      if (!cell && found.number !== field.initial) this.#count('read an earlier initial value')
      if (cell && cell.kind !== found.kind) this.#count('read a converted value')
      if (cell && field.storedAs !== undefined) this.#count(`read a renamed ${place} field`)
      if (place !== 'row' && release.version - stored.version > 1) this.#count('skipped a version')
      return [[field.id, found]]
    })
  }

  /** Lists what a field that was never written may show: its value in the first version in which it took effect. */
  #filled({ id }: Field, stored: Stored): Cell[] {
    const versions = [...(this.#fills.get(id) ?? [])]
      .filter(([version]) => version >= stored.version)
      .sort(([a], [b]) => a - b)
    const first = versions.findIndex(([, { isSettled }]) => isSettled)
    const end = first < 0 || this.unsettled.has(id) ? undefined : first + 1
    return versions.slice(0, end).flatMap(([, { cells }]) => cells)
  }

  #fillsOf(release: Release, { id }: Field): Fills {
    return this.#fills
      .getOrInsert(id, new Map())
      .getOrInsert(isInState(release, id) ? release.version : 1, { cells: [], isSettled: false })
  }

  #part(id: string, part: number): Map<string, Stored> {
    return this.#stored.getOrInsert(id, new Map()).getOrInsert(part, new Map())
  }
}

function initialOf({ version }: Release, { initial, kind }: Field): Cell {
  return { number: initial, kind, version }
}

function fresh(release: Release): Stored {
  const cells = release.fields.map((field) => [field.id, initialOf(release, field)] as const)
  return { version: release.version, cells: new Map(cells) }
}

function migrated({ steps, version }: Release, { id }: Field, cell: Cell): Cell {
  const step = steps.findLast((each) => each.id === id && each.kind && each.version > cell.version)
  return { number: cell.number, kind: step?.kind ?? cell.kind, version }
}
