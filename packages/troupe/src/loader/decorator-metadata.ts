import { basename } from 'node:path'
import { TroupeError } from '../errors.ts'
import { applyEdits, type Edit, importStatements, printImport } from './import-statements.ts'
import type { Projects } from './projects.ts'

/**
 * Compiles a file with Oxc if the file needs `emitDecoratorMetadata`, which esbuild lacks. Resolves with JavaScript, or
 * with undefined if the file does not need the option or Oxc reports an error.
 */
export async function withDecoratorMetadata(
  path: string,
  text: string,
  projects: Projects,
  exists: (specifier: string) => Promise<boolean>,
): Promise<string | undefined> {
  if (!/\.[cm]?tsx?$/.test(path) || !/@(?<!(\*\s*|['"`\w])@)[\p{L}_$(]/u.test(text))
    return undefined
  const options = projects.of(path)?.config.compilerOptions
  if (!options?.emitDecoratorMetadata || !options.experimentalDecorators) return undefined
  const { transformSync } = await import('oxc-transform').catch((cause: unknown) => {
    const message = `${path} needs emitDecoratorMetadata, but the native binary of oxc-transform did not load; reinstall with optional dependencies on this platform, or turn the option off`
    throw new TroupeError('START_FAILED', message, { cause })
  })
  const definesFields =
    options.useDefineForClassFields ?? !/^es(\d|201\d|202[01])$/i.test(options.target ?? '')
  const transform = (emitDecoratorMetadata: boolean): ReturnType<typeof transformSync> =>
    transformSync(basename(path), text, {
      sourcemap: true,
      jsx: 'preserve',
      decorator: {
        legacy: true,
        emitDecoratorMetadata,
        strictNullChecks: options.strictNullChecks ?? options.strict ?? false,
      },
      assumptions: { setPublicClassFields: !definesFields },
      typescript: {
        onlyRemoveTypeImports: options.verbatimModuleSyntax ?? false,
        removeClassFieldsWithoutInitializer: !definesFields,
      },
    })
  const { code, map, errors } = transform(true)
  if (errors[0] !== undefined) {
    process.emitWarning(`emitDecoratorMetadata is ignored in ${path}: ${errors[0].message}`)
    return undefined
  }
  // Replace every line except the imports with spaces, because the lexer cannot read JSX.
  const importsOf = (js: string): ReturnType<typeof importStatements> =>
    importStatements(js.replace(/^(?!import .* from ").+/gm, (line) => ' '.repeat(line.length)))
  const used = new Set(
    importsOf(transform(false).code).flatMap((each) => [...each.bindings.keys()]),
  )

  // If only decorator metadata uses an import, tolerate a missing value. The import may be a type, or a class that an
  // import cycle has not yet initialized.
  const edits: Edit[] = []
  for (const { specifier, bindings, start, end } of importsOf(code)) {
    const kept = [...bindings].filter(([local]) => used.has(local))
    if (kept.length === bindings.size || specifier.startsWith('@oxc-project/')) continue
    const namespace = `__metadata${start}`
    const lookups = Array.from(bindings, ([local, name]) => {
      const value = name === '*' ? namespace : `${namespace}[${JSON.stringify(name)}]`
      if (used.has(local) && name !== '*') return printImport([[local, name]], specifier)
      return `var ${local}; try { ${local} = ${value} } catch {}`
    })
    const lines = [`import * as ${namespace} from ${JSON.stringify(specifier)}`, ...lookups]
    const isLoadable = kept.length > 0 || (await exists(specifier))
    edits.push({ start, end, text: isLoadable ? lines.join('; ') : '' })
  }
  const inline = Buffer.from(JSON.stringify(map)).toString('base64')
  return `${applyEdits(code, edits)}\n//# sourceMappingURL=data:application/json;base64,${inline}`
}
