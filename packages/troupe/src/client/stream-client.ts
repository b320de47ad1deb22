/** Reads a stream page by page, over any transport. Runs in browsers too. */
import { TroupeError } from '../errors.ts'
import type { User } from '../api/live-types.ts'
import type { StreamEntry, StreamOptions } from '../api/data-types.ts'

export interface StreamRequest extends StreamOptions {
  readonly kind: 'Stream'
  readonly type: string
  readonly id: string
  readonly name: string
  readonly as?: User | undefined
  /** The `era` of the previous page. Deleting the entity changes its era. */
  readonly era?: string | undefined
}

export interface StreamPage {
  readonly entries: readonly StreamEntry<unknown>[]
  /** The next page's options, or undefined after the last page. */
  readonly next?: Pick<StreamRequest, 'after' | 'before' | 'era'> | undefined
}

export async function* streamEntries(
  read: (request: StreamRequest) => Promise<unknown>,
  stream: Pick<StreamRequest, 'type' | 'id' | 'name' | 'as'>,
  options: StreamOptions = {},
): AsyncIterable<StreamEntry<unknown>> {
  checkStreamOptions(options)
  for (let next: StreamPage['next'] = options; next !== undefined;) {
    const page = (await read({ ...next, ...stream, kind: 'Stream' })) as StreamPage
    yield* page.entries
    next = page.next
  }
}

export function checkStreamOptions(options: StreamOptions): void {
  checkOptionNames(options, ['after', 'before', 'last'])
  for (const [name, value] of Object.entries(options))
    if (value !== undefined) checkCount(value, name)
}

export function checkOptionNames(options: object, names: readonly string[]): void {
  const isObject = typeof options === 'object' && options !== null
  const unknown = isObject ? Object.keys(options).find((name) => !names.includes(name)) : undefined
  if (isObject && unknown === undefined) return
  const problem = isObject ? `${unknown} is not an option` : 'the options must be an object'
  throw new TroupeError('INVALID_SETTING', `${problem}; use ${names.join(', ')}`)
}

export function checkCount(value: unknown, name: string): void {
  if (Number.isSafeInteger(value) && (value as number) >= 0) return
  const given = typeof value === 'number' ? value : `a value of type ${typeof value}`
  throw new TroupeError(
    'INVALID_SETTING',
    `${name} must be a whole number of at least 0, got ${given}`,
  )
}
