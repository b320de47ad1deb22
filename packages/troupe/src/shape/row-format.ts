import { hasFields } from '../api/defaults.ts'
import type { StoredPart } from '../api/stored-parts.ts'
import type { RowReader } from '../record/data/layout.ts'
import { childOf, lacks, stepsOf, valueAt } from '../record/paths.ts'
import { storedText } from '../record/stored-text.ts'
import { decode, revived } from '../values.ts'
import { rootOfPart } from './fields.ts'
import { type Fill, filled, isFilled } from './fill.ts'

/**
 * Converts between the stored rows of a collection or stream and those that the code sees. Pure.
 *
 * A row has no list of absent fields. So a sampled field that the code has left out is stored as a mark, and is not
 * filled. Any field needs that, because the rollback of its removal fills the rows that lack it.
 */
export class RowFormat implements RowReader {
  readonly storedName: string
  readonly #part: StoredPart
  readonly #fills: readonly Fill[]
  readonly #isPlain: boolean

  constructor(part: StoredPart, fills: readonly Fill[]) {
    const leadsToFill = (fill: Fill): boolean => isFilled(fill) || fill.inner.some(leadsToFill)
    this.storedName = part.storedName
    this.#part = part
    this.#fills = fills
    this.#isPlain =
      !fills.some(leadsToFill) && part.renames.isEmpty && part.defaults.fields.length === 0
  }

  mayChange(text: string): boolean {
    return !this.#isPlain || hasMarks(text)
  }

  decode(text: string): unknown {
    if (!this.mayChange(text)) return decode(text)
    const json: unknown = JSON.parse(text)
    const marked = hasMarks(text) ? new Set(takeMarks(json, rootOfPart(this.#part))) : undefined
    const row = filled(
      revived(json, text),
      this.#fills,
      (fill) => isFilled(fill) && !marked?.has(fill.path) && fill.value,
    )
    return this.#part.defaults.fill(this.#part.renames.toCode(row))
  }

  /**
   * Returns the stored form of `row`, which is encoded as `text`. It keeps the marks of the stored row `before`, because
   * another release may have those fields.
   */
  encode(row: unknown, text: string, before?: string): string {
    const { renames } = this.#part
    const stored = storedText(renames, text)
    const missing =
      before === undefined ? [] : [...takeMarks(JSON.parse(before), rootOfPart(this.#part))]
    if (this.#fills.length > 0)
      filled(renames.toStored(row), this.#fills, (fill) => {
        if (fill.fill !== 'Never' && fill.value !== undefined) missing.push(fill.path)
        return undefined
      })
    if (missing.length === 0) return stored
    const json: unknown = JSON.parse(stored)
    for (const steps of missing.map(stepsOf)) {
      const parent = valueAt(json, steps.slice(0, -1)) as object
      // The fields of a tagged object are not keys of the JSON.
      if (lacks(json, steps) && !('$type' in parent))
        Object.defineProperty(parent, steps.at(-1) as string, { value: MARK, enumerable: true })
    }
    return JSON.stringify(json)
  }
}

export function hasMarks(text: string): boolean {
  return text.includes('isAbsent":true}')
}

/** Deletes the marks in `json`, and lists their paths. */
function* takeMarks(json: unknown, path: string): Generator<string> {
  if (!hasFields(json) || '$type' in json) return
  for (const [name, item] of Object.entries(json)) {
    if (hasFields(item) && item['$type'] === MARK.$type && item['isAbsent'] === true) {
      delete json[name]
      yield childOf(path, name)
    } else yield* takeMarks(item, childOf(path, name))
  }
}

/** Release 0.13.1 reads this as `undefined`. */
const MARK = { $type: 'undefined', isAbsent: true }
