import type { StandardSchema } from '@troupe/cluster'
import { TroupeError } from '../errors.ts'

type Schemas = StandardSchema | readonly StandardSchema[]
type Result = Awaited<ReturnType<StandardSchema['~standard']['validate']>>

/** Returns the validated arguments, as a promise if a schema is asynchronous. Fails with INVALID_ARGUMENTS. */
export function validate(
  schemas: Schemas,
  args: readonly unknown[],
  method: string,
): readonly unknown[] | Promise<readonly unknown[]> {
  const invalid = (problem: string): TroupeError =>
    new TroupeError('INVALID_ARGUMENTS', `invalid arguments for ${method}: ${problem}`)
  const check = (schema: StandardSchema, value: unknown, name: string): Checked => {
    const use = (result: Result): { value: unknown } => {
      if (result.issues === undefined) return result
      const problems = result.issues.slice(0, 10).map(({ path = [], message }) => {
        const keys = path.map((step) => String(typeof step === 'object' ? step.key : step))
        return `${[name, ...keys].join('.')}: ${message}`
      })
      if (value === args && args.length === 1 && result.issues.some(({ path }) => !path?.length)) {
        problems.push('this schema checks the whole argument list; for one argument write [schema]')
      }
      throw invalid(problems.join('; '))
    }
    const result = schema['~standard'].validate(value)
    if (!('then' in result)) return use(result)
    const pending = Promise.resolve(result).then(use)
    // Avoids an unhandled rejection if a later argument fails first.
    pending.catch(() => {})
    return pending
  }
  const isList = '~standard' in schemas
  if (!isList && args.length > schemas.length)
    throw invalid(`expected ${schemas.length}, got ${args.length}`)
  const checked = isList
    ? [check(schemas, args, 'arguments')]
    : schemas.map((schema, i) => check(schema, args[i], `arguments.${i}`))
  const finish = (results: readonly { value: unknown }[]): readonly unknown[] => {
    const values = isList ? results[0]?.value : results.map(({ value }) => value)
    if (Array.isArray(values)) return values
    throw invalid('its schema must return the argument list; for one argument write [schema]')
  }
  return checked.some((each) => each instanceof Promise)
    ? Promise.all(checked.map(async (each) => await each)).then(finish)
    : finish(checked as { value: unknown }[])
}

type Checked = { value: unknown } | Promise<{ value: unknown }>

/** Throws INVALID_ARGUMENTS if a synchronous schema rejects `args`. Ignores the results of asynchronous schemas. */
export function refuseInvalid(schemas: Schemas, args: readonly unknown[], method: string): void {
  try {
    const checked = validate(schemas, args, method)
    if (checked instanceof Promise) checked.catch(() => {})
  } catch (error) {
    if (error instanceof TroupeError) throw error
  }
}
