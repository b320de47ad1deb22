/** Validates a user's request before its access rule runs. */
import type { Definition } from '../../api/entity.ts'
import { TroupeError } from '../../errors.ts'
import { encode } from '../../values.ts'
import type { User } from '../../api/live-types.ts'

export function encodeUser(user: User): string {
  const id: unknown = user?.id
  if (typeof id === 'string' && id.length >= 1 && id.length <= 256)
    return encode(user, 'the caller', USER_BYTES_MAX)
  const message = 'a caller must be an object whose id is a string of 1 to 256 characters'
  throw new TroupeError('INVALID_VALUE', message)
}

/**
 * Checks that users may call `name` with the encoded `args`. An unknown name gets the same error as an unlisted one.
 */
export function checkListed(definition: Definition | undefined, name: string, args: string): void {
  if (definition?.access.has(name) !== true) throw forbidden(name)
  if (args === '[]' || definition.schemas.has(name)) return
  const message = `${name} has no schema, so a user cannot pass arguments to it; add one under schemas`
  throw new TroupeError('INVALID_ARGUMENTS', message)
}

export function forbidden(name: string): TroupeError {
  const message = `the caller may not use ${JSON.stringify(String(name).slice(0, 100))}; users reach only the names whose access rule returns true`
  return new TroupeError('FORBIDDEN', message)
}

export function noCaller(): TroupeError {
  const message =
    'self.caller was read, but a service, stored work or another entity has made this call; check self.hasCaller, or pass { as: user }'
  return new TroupeError('NO_CALLER', message)
}

const USER_BYTES_MAX = 8 * 1024
