import { TroupeError, type TroupeErrorCode, UserError } from '../errors.ts'
import { decode } from '../values.ts'
import type { Failure } from './failure.ts'

/**
 * Rebuilds the error with the caller's stack. The original stack is kept in `cause`, unless the error is a `UserError`
 * or `TroupeError`.
 */
export function toError({ kind, message, code, details, name, stack }: Failure): Error {
  if (kind === 'Troupe') return new TroupeError(code as TroupeErrorCode, message)
  if (kind === 'User') {
    const sent = decode(details as string) as UserError
    return new UserError(sent.code, sent.message, sent.details)
  }
  const cause = Object.assign(new Error(message), { name, stack })
  return Object.assign(new Error(message, { cause }), { name }, code === undefined ? {} : { code })
}
