import type { StandardSchema } from '@troupe/cluster'
import { TroupeError } from '../errors.ts'

/** The arguments as the schemas return them. Rejects with INVALID_ARGUMENTS. */
export async function validate(
  schemas: StandardSchema | readonly StandardSchema[],
  args: readonly unknown[],
  method: string,
): Promise<readonly unknown[]> {
  const invalid = (problem: string): TroupeError =>
    new TroupeError('INVALID_ARGUMENTS', `invalid arguments for ${method}: ${problem}`)
  const check = async (schema: StandardSchema, value: unknown, name: string): Promise<unknown> => {
    const result = await schema['~standard'].validate(value)
    if (result.issues === undefined) return result.value
    const problems = result.issues.slice(0, 10).map(({ path = [], message }) => {
      const keys = path.map((step) => String(typeof step === 'object' ? step.key : step))
      return `${[name, ...keys].join('.')}: ${message}`
    })
    if (value === args && args.length === 1 && result.issues.some(({ path }) => !path?.length)) {
      problems.push('this schema checks the whole argument list; for one argument write [schema]')
    }
    throw invalid(problems.join('; '))
  }
  if ('~standard' in schemas) {
    const checked = await check(schemas, args, 'arguments')
    if (Array.isArray(checked)) return checked
    throw invalid('its schema must return the argument list; for one argument write [schema]')
  }
  if (args.length > schemas.length) throw invalid(`expected ${schemas.length}, got ${args.length}`)
  return Promise.all(schemas.map((schema, i) => check(schema, args[i], `arguments.${i}`)))
}
