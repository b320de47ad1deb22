/** Runs the project's own TypeScript, which Troupe does not depend on. */
import { createRequire } from 'node:module'
import { pathToFileURL } from 'node:url'
import type * as TypeScript from 'typescript/sync'
import { TroupeError } from '../../errors.ts'
import { Projects } from '../../loader/projects.ts'

export type Compiler = typeof TypeScript

export async function compilerFor(entry: string): Promise<Compiler> {
  let path: string
  try {
    path = createRequire(entry).resolve('typescript/sync')
  } catch (cause) {
    const message = 'troupe types needs TypeScript 7.1 or later: npm install -D typescript@7'
    throw new TroupeError('INVALID_SETTING', message, { cause })
  }
  return (await import(pathToFileURL(path).href)) as Compiler
}

/** Compiles `entry` and its imports. Throws if they have errors, which could turn a type into `any`. */
export function checkerFor(ts: Compiler, api: TypeScript.API, entry: string): TypeScript.Checker {
  const project = new Projects(() => {}).of(entry)
  const config = project && api.parseConfigFile(project.path)
  const files: readonly string[] = config?.fileNames ?? []
  const options = {
    ...(config?.options ?? { module: ts.ModuleKind.Preserve, types: ['node'] }),
    ...OVERRIDES,
  } as Parameters<typeof api.createProgram>[1]
  let roots = [entry, ...files.filter((file) => /\.d\.[cm]?ts$/.test(file))]
  let program = api.createProgram(roots, options)
  let errors = program.getSemanticDiagnostics()
  if (errors.length > 0) {
    // Any file of the project may declare a global. An error in a file that the app does not import is no obstacle.
    const imported = program.getSourceFileNames()
    roots = [entry, ...files]
    program = api.createProgram(roots, options)
    errors = program.getSemanticDiagnostics(imported)
  }
  errors = [...(config?.errors ?? []), ...program.getSyntacticDiagnostics(), ...errors]
  if (errors.length > 0) {
    const text = ts.formatDiagnostics(errors.slice(0, 10), api).trimEnd()
    const message = `the app does not compile, so its types were not compared:\n${text}`
    throw new TroupeError('INVALID_DEFINITION', message)
  }
  // Without strictNullChecks, the types would not show what is optional.
  if ((options.strictNullChecks ?? options.strict) === false)
    program = api.createProgram(roots, { ...options, strictNullChecks: true })
  return program.getProject().checker
}

/** Turns off the checks that change no type, and accepts all that the loader does. */
const OVERRIDES = {
  allowImportingTsExtensions: true,
  allowJs: true,
  noCheck: false,
  noEmit: true,
  noUnusedLocals: false,
  noUnusedParameters: false,
  skipLibCheck: true,
}
