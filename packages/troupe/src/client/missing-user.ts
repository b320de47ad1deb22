import type { CallOptions } from '../api/entity.ts'
import { TroupeError } from '../errors.ts'

/** Detects an explicit `as: undefined`, as from a failed lookup. Such a request must not get a service's rights. */
export function lacksUser(options: Pick<CallOptions, 'as'> | undefined): boolean {
  return !!options && options.as === undefined && 'as' in options
}

export function missingUser(): TroupeError {
  const message = 'the option as is undefined; pass a user, or leave out as to act as a service'
  return new TroupeError('UNAUTHENTICATED', message)
}
