/** The hooks for `module.register`, which run in a thread of their own. */
import type { InitializeHook, LoadHook, ResolveHook } from 'node:module'
import { agreesWith, Sources, type Version } from './sources.ts'

let sources: Sources

export const initialize: InitializeHook<Version> = (version) => {
  sources = new Sources(version)
}

export const resolve: ResolveHook = async (specifier, context, next) => {
  const known = sources.lookUp(specifier, context.parentURL, 'import')
  if (known !== undefined && sources.has(known)) return { url: known, shortCircuit: true }
  try {
    const result = await next(specifier, context)
    if (known === undefined || agreesWith(known, result.url)) return result
  } catch (error) {
    if (known === undefined)
      return {
        url: sources.search(specifier, context.parentURL, 'import', error),
        shortCircuit: true,
      }
  }
  return next(known, context)
}

export const load: LoadHook = (url, context, next) => {
  const source = sources.moduleAt(url)
  return source === undefined
    ? next(url, context)
    : { format: 'module', source, shortCircuit: true }
}
