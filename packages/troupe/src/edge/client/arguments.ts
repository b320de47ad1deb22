import type { Counts, PNCounter } from '@troupe/crdt'
import { encode } from '@troupe/crdt/wire'
import type { AnyKey } from '@troupe/replicator/keys'
import { EdgeError } from '../errors.ts'
import { EDGE_PATH, isKey, isWritable, nameCodec } from '../protocol.ts'
import { READER } from './mirror.ts'
import type { EdgeWaitOptions, OpenEdgeOptions } from './types.ts'

export function socketUrls(addresses: string | readonly string[]): string[] {
  const all = [addresses].flat()
  return (all.length > 0 ? all : ['']).map((address) => {
    try {
      const { protocol, host, pathname, search, username } = new URL(address)
      if (/^(http|ws)s?:$/.test(protocol) && search + username === '')
        return `${protocol.replace('http', 'ws')}//${host}${pathname.replace(/(\/_troupe\/edge)?\/*$/, '')}${EDGE_PATH}`
    } catch {
      // The error thrown below omits the address, which may hold a password.
    }
    throw invalid(
      'url must be like http://localhost:7070, without query or credentials; in a page, use location.origin',
    )
  })
}

export function checkOptions(options: OpenEdgeOptions): void {
  const storage = options?.storage
  if (typeof storage === 'string' ? storage.trim() === '' : typeof storage?.update !== 'function')
    throw invalid(
      'storage must be the name of an IndexedDB database, a folder in Node.js, or memoryStorage()',
    )
  checkTypes(options, {
    storage: 'string or object',
    token: 'string or function',
    syncIntervalMs: 'number',
    offline: 'boolean',
    onError: 'function',
  })
}

export function checkWait(options: EdgeWaitOptions): void {
  checkTypes(options, { timeoutMs: 'number', signal: 'object' })
}

export function checkKey(key: AnyKey): void {
  if (!isKey(key)) throw invalid("expected a key, such as GCounterKey.create('views')")
  // Check the key's name now. Otherwise, an unencodable name would fail a storage transaction that other keys share.
  encode(nameCodec, key.name)
}

export function amountOf(key: AnyKey, modify: (counter: never) => unknown): Counts {
  checkKey(key)
  if (!isWritable(key))
    throw new EdgeError(
      'INVALID_UPDATE',
      `clients can only update a GCounter or PNCounter; change the ${key.type.typeName} ${key.name} in an entity method`,
    )
  const counter = key.type.create(READER) as PNCounter
  const methods = {
    increment: counter.increment.bind(counter),
    decrement: counter.decrement?.bind(counter),
  }
  if (modify(methods as never) instanceof Promise)
    throw new EdgeError(
      'INVALID_UPDATE',
      `the update callback for ${key.name} must be synchronous; await before calling update()`,
    )
  return counter.countsOf(READER.id)
}

/** Checks the options' names and types. Every numeric option is a timer's delay, so it must be below 2^31. */
function checkTypes(options: object, types: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(options)) {
    const type = types[name]
    if (type === undefined)
      throw invalid(`unknown option ${name}; the options are ${Object.keys(types).join(', ')}`)
    if (value !== undefined && !type.includes(typeof value))
      throw invalid(`${name} must be of type ${type}`)
    if (typeof value === 'number' && !(value >= 0 && value < 2 ** 31))
      throw invalid(`${name} must be from 0 to 2^31 - 1, got ${value}`)
  }
}

function invalid(message: string): EdgeError {
  return new EdgeError('INVALID_SETTING', message)
}
