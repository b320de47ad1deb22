import { asJson } from './api.ts'

interface Difference {
  /** A map's key, or a set's element. */
  readonly name: string
  /** The entry in each replica, or undefined where it is missing. */
  readonly texts: readonly (string | undefined)[]
}

/** Compares the replicas of a map or set entry by entry. Other values have no entries. */
export function differingEntries(values: readonly unknown[]): Difference[] {
  const replicas = values.map(entriesOf)
  return [...new Set(replicas.flatMap((entries) => [...entries.keys()]))]
    .sort()
    .map((name) => ({ name, texts: replicas.map((entries) => entries.get(name)) }))
    .filter(({ texts }) => new Set(texts).size > 1)
}

function entriesOf(value: unknown): Map<string, string> {
  if (Array.isArray(value)) return new Map(value.map((each) => [textOf(each), 'present']))
  return new Map(
    isRecord(value) ? Object.entries(value).map(([key, each]) => [key, textOf(each)]) : [],
  )
}

/**
 * Sorts nested maps, because each replica lists their entries in the order in which it received them. An array keeps its
 * order, which is part of the value unless it is a set. The node has sorted those.
 */
function textOf(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(textOf).join(', ')}]`
  if (!isRecord(value)) return asJson(value)
  const fields = Array.from(entriesOf(value), ([key, text]) => `${JSON.stringify(key)}: ${text}`)
  return `{${fields.sort().join(', ')}}`
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return Object.getPrototypeOf(value ?? 0) === Object.prototype
}
