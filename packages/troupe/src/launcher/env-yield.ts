/** Lets an app override `.env` variables with an env loader (such as dotenv) that the launcher did not detect. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

/** Names the environment variable that lists, by file, the `.env` variables to which the app may give another value. */
export const CONTESTED: string = 'TROUPE_DEV_CONTESTED_VARIABLES'

/**
 * Hooks synchronous reads of env files. By default, an env loader does not replace a variable that is set. So the hook
 * moves the file's `CONTESTED` variables to the prototype of `process.env`. There the app can still read them, but
 * loaders consider them unset. A microtask restores those that no loader has set.
 */
export function yieldToEnvLoaders(): void {
  const { env } = process
  const byFile = new Map<string, string[]>(JSON.parse(env[CONTESTED] ?? '[]') as [])
  delete env[CONTESTED]
  if (byFile.size === 0) return
  const given = new Map([...byFile.values()].flat().map((name) => [name, env[name]]))
  const inherited = Object.getPrototypeOf(env) as NodeJS.ProcessEnv
  // Some loaders, such as that of NestJS, test a variable with `in`.
  const has = (target: object, name: string): boolean =>
    !Object.hasOwn(target, name) && name in target
  Object.setPrototypeOf(env, new Proxy(inherited, { has }))
  const withdraw = (file: unknown): void => {
    const names = byFile.get(resolve(file instanceof URL ? fileURLToPath(file) : String(file)))
    if (names === undefined) return
    const withdrawn = [...given].filter(
      ([name, value]) => names.includes(name) && env[name] === value,
    )
    for (const name of names) given.delete(name)
    for (const [name, value] of withdrawn) {
      delete env[name]
      inherited[name] = value
    }
    queueMicrotask(() => {
      for (const [name, value] of withdrawn) {
        delete inherited[name]
        if (!(name in env)) given.set(name, (env[name] = value))
      }
    })
  }
  const [load, read] = [process.loadEnvFile.bind(process), fs.readFileSync]
  process.loadEnvFile = (path) => (withdraw(path ?? '.env'), load(path))
  fs.readFileSync = ((...args: Parameters<typeof read>) => {
    withdraw(args[0])
    return read(...args)
  }) as typeof read
  syncBuiltinESMExports()
}
