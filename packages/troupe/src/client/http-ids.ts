/**
 * Encodes entity ids in URLs. Proxies normalize paths but not queries, so only plain ids go in the path; others go in
 * `?id=`.
 */
import { TroupeError } from '../errors.ts'

const PLACEHOLDER = '@id'
/**
 * An `Accept` value that tells the gateway that this client uses `@id` as a placeholder. Calls need it only if they
 * omit `Troupe-Deadline`, which signals the same. CORS always allows this `Accept` value.
 */
export const ACCEPT_WITH_PLACEHOLDER = 'application/json; troupe=0.3, */*'
const PLAIN_ID = /^(?!\.+$|@id$)[\w.:@-]+$/

export function pathWithId(before: readonly string[], id: string, ...after: string[]): string {
  if (typeof id !== 'string' || /\p{Cs}/u.test(id))
    throw new TroupeError('INVALID_ENTITY_ID', 'an entity id must be a well-formed string')
  const pathWith = (segment: string): string =>
    [...before.map(encodeURIComponent), segment, ...after.map(encodeURIComponent)].join('/')
  return PLAIN_ID.test(id)
    ? pathWith(encodeURIComponent(id))
    : `${pathWith(PLACEHOLDER)}?id=${encodeURIComponent(id)}`
}

/**
 * Reads the entity id from a request's path or `?id=`. Throws BAD_REQUEST if the two conflict. A path with `@id` but no
 * `?id=` also throws, unless `knowsPlaceholder` is false: a plain HTTP caller may mean the id `@id`.
 */
export function idOf(
  request: {
    param(name: 'id'): string | undefined
    queries(name: 'id'): string[] | undefined
  },
  knowsPlaceholder: boolean,
): string {
  const inPath = request.param('id') ?? ''
  const [inQuery, ...others] = request.queries('id') ?? []
  if (inQuery === undefined) {
    if (inPath !== PLACEHOLDER || !knowsPlaceholder) return inPath
    throw new TroupeError(
      'BAD_REQUEST',
      `the path has ${PLACEHOLDER}, but ?id= is missing; a proxy must pass the query on`,
    )
  }
  if (others.length === 0 && (inPath === PLACEHOLDER || inPath === inQuery)) return inQuery
  throw new TroupeError(
    'BAD_REQUEST',
    `the request names more than one entity; put the id in the path, or ${PLACEHOLDER} in the path and the id in ?id=`,
  )
}
