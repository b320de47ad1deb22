import { checkKnownOptions } from '@troupe/actor/spi'
import type { AnyKey, Derived } from '@troupe/replicator'
import type { IncomingMessage } from 'node:http'
import { TroupeError } from '../errors.ts'
import { isKey, isWritable } from './protocol.ts'

/** Opens replicated keys to `troupe/edge` clients. In a key's name, a trailing `*` matches any suffix. */
export interface EdgeOptions<Node = unknown> {
  /** The keys that clients may subscribe to. Default: none. */
  readonly read?: readonly (AnyKey | EdgeView)[]
  /** The GCounter and PNCounter keys that clients may update. They become durable. Default: none. */
  readonly write?: readonly AnyKey[]
  /** Decides a new connection's access. Must finish within 10 seconds. */
  authorize(client: EdgeCredentials, node: Node): EdgeAccess | Promise<EdgeAccess>
  /** The origins of other sites whose pages may connect. `['*']` allows all. Default: none. */
  readonly origins?: readonly string[]
  /** The connection limit per node. Default 10,000. */
  readonly clientsMax?: number
}

/** A derived value that nodes compute and clients read as a key. */
export interface EdgeView {
  /** The key that clients read: an `LWWRegisterKey` if `from` is a fold, otherwise an `ORSetKey`. */
  readonly key: AnyKey
  /** The source value, from `Derive`. */
  readonly from: Derived<unknown>
}

/** What a client presents when it connects. */
export interface EdgeCredentials {
  /** The `token` option of `openEdge`. */
  readonly token: string | undefined
  /** The upgrade request, with its cookies. */
  readonly request: IncomingMessage
}

/**
 * A client's permissions. `false` rejects the client, `true` allows all keys in `EdgeOptions`, and a function decides
 * for each read and write.
 */
export type EdgeAccess = boolean | ((key: string, access: 'read' | 'write') => boolean)

export interface Exposed {
  readonly key: AnyKey
  readonly from?: Derived<unknown>
}

/**
 * Returns a function that finds a key's entry in the `read` or `write` option. An exact name wins, then the longest
 * pattern.
 */
export function exposedBy(
  entries: EdgeOptions['read'] = [],
): (name: string) => Exposed | undefined {
  const all = entries.map((entry): Exposed => (isKey(entry) ? { key: entry } : entry))
  const exact = new Map(all.map((entry) => [entry.key.name, entry]))
  const patterns = all
    .filter(({ key }) => key.name.endsWith('*'))
    .sort((a, b) => b.key.name.length - a.key.name.length)
  return (name) => {
    const found =
      exact.get(name) ?? patterns.find(({ key }) => name.startsWith(key.name.slice(0, -1)))
    return found && { ...found, key: { name, type: found.key.type } }
  }
}

export function checkEdgeOptions(options: EdgeOptions<never>): void {
  if (typeof options?.authorize !== 'function')
    throw invalid('authorize must be a function; to admit every client, use authorize: () => true')
  checkKnownOptions(options, OPTIONS, TroupeError)
  const { read = [], write = [], origins = [], clientsMax = 1 } = options
  if (!isListOf(read, (entry) => isKey(entry) || isView(entry)))
    throw invalid(
      'read must be an array of keys, and of { key, from } with a derived set for an ORSetKey or a fold for an LWWRegisterKey',
    )
  const mirror = read.find((entry) => 'isReadonly' in entry) as AnyKey | undefined
  if (mirror !== undefined)
    throw invalid(
      `read lists ${mirror.name}, but clients cannot read a mirror; serve it in a route`,
    )
  if (!isListOf(write, isKey))
    throw invalid("write must be an array of keys, such as [GCounterKey.create('views/*')]")
  const other = write.find((key) => !isWritable(key))
  if (other !== undefined)
    throw invalid(
      `write lists the ${other.type.typeName} ${other.name}, but clients can only write a GCounter or PNCounter; change other types in an entity method`,
    )
  if (!isListOf(origins, (origin) => /^(\*|[a-z][a-z\d+.-]*:\/\/[^/*\sA-Z]+)$/.test(origin)))
    throw invalid(
      "origins must be an array of origins without a path, such as ['https://example.com'], or ['*']",
    )
  if (!Number.isInteger(clientsMax) || clientsMax < 1)
    throw invalid(`clientsMax must be a whole number >= 1, got ${clientsMax}`)
}

function isView(view: Partial<EdgeView> | undefined): boolean {
  const rule = view?.from?.rule
  if (rule === undefined || !isKey(view?.key)) return false
  return view.key.type.typeName === (rule.type === 'Fold' ? 'LWWRegister' : 'ORSet')
}

function isListOf<T>(list: readonly T[], isValid: (item: T) => boolean): boolean {
  return Array.isArray(list) && list.every(isValid)
}

function invalid(problem: string): TroupeError {
  return new TroupeError('INVALID_DEFINITION', `edge.${problem}`)
}

const OPTIONS: Readonly<Record<keyof EdgeOptions, true>> = {
  read: true,
  write: true,
  authorize: true,
  origins: true,
  clientsMax: true,
}
