import { initSync, parse as parseCommonJs } from 'cjs-module-lexer'
import { type ExportSpecifier, parse } from 'es-module-lexer/minimal'
import { fileURLToPath } from 'node:url'
import {
  applyEdits,
  type Edit,
  type ImportStatement,
  importStatements,
  printImport,
} from './import-statements.ts'
import { INTEROP, type Interop, NAMESPACE, type Snapshot, type Source } from './snapshot.ts'

interface Lexed {
  readonly imports: readonly ImportStatement[]
  readonly exports: readonly ExportSpecifier[]
}

/**
 * Rewrites imports that TypeScript accepts but Node.js rejects: types re-exported without `type`, and named imports
 * from CommonJS or JSON files.
 */
export class Linker {
  readonly #snapshot: Snapshot
  readonly #lexed = new Map<Source, Lexed>()
  /**
   * The names that are imported through each `export * from` statement. Omits statements that re-export a compiled ES
   * module.
   */
  readonly #starred = new Map<ImportStatement, Set<string>>()

  constructor(snapshot: Snapshot) {
    this.#snapshot = snapshot
    for (const source of Object.values(snapshot))
      for (const statement of this.#lex(source).imports)
        for (const name of statement.bindings.values()) this.#isValue(source, statement, name)
  }

  link(source: Source, unwrapsDefault: (specifier: string) => boolean): Source {
    const { imports, exports } = this.#lex(source)
    const edits = imports.flatMap(
      (statement) => this.#rewrite(source, statement, unwrapsDefault) ?? [],
    )
    for (const { ln, ls, e } of exports) {
      const end = source.code[e] === ',' ? e + 1 : e
      if (!this.#isLocalValue(source, ln)) edits.push({ start: ls, end, text: '' })
    }
    return { ...source, code: applyEdits(source.code, edits), names: this.#namesOf(source) }
  }

  #rewrite(
    source: Source,
    statement: ImportStatement,
    unwrapsDefault: (specifier: string) => boolean,
  ): Edit | undefined {
    const { kind, specifier, bindings, type, start, end } = statement
    const target = this.#target(source.imports[specifier])
    const isRaw = type === 'text' || type === 'bytes'
    if (target === undefined) return undefined
    if (target.format === 'module' && !isRaw) {
      const values = [...bindings].filter(([, name]) => this.#isValue(source, statement, name))
      if (values.length === bindings.size) return undefined
      return { start, end, text: printImport(values, specifier) }
    }
    const asked = [...bindings.values(), ...(this.#starred.get(statement) ?? [])]
    const interop: Interop = {
      names: asked.filter((name) => name !== '*'),
      unwrapsDefault: target.format === 'commonjs' && unwrapsDefault(specifier),
      hasNamespace: kind === 'dynamic' || asked.includes('*'),
      type,
    }
    const file = (source.imports[specifier] as string).replace(/[?#].*/, '')
    const url = file + INTEROP + encodeURIComponent(JSON.stringify(interop))
    const renamed = [...bindings].map(
      ([local, name]) => [local, name === '*' ? NAMESPACE : name] as const,
    )
    const text = {
      static: printImport(renamed, url),
      star: `export * from ${JSON.stringify(url)}`,
      dynamic: `import(${JSON.stringify(url)}).then((module) => module.${NAMESPACE})`,
    }[kind]
    return { start, end, text }
  }

  /**
   * A name that the imported module does not export must be a type, because the compiler rejects imports of missing
   * values.
   */
  #isValue(
    source: Source,
    statement: ImportStatement,
    name: string,
    seen = new Set<string>(),
  ): boolean {
    const url = source.imports[statement.specifier]
    const target = this.#target(url)
    if (name === '*' || statement.type !== undefined || target?.format !== 'module') return true
    if (seen.has(`${name} ${url}`)) return false
    seen.add(`${name} ${url}`)
    const { imports, exports } = this.#lex(target)
    const own = exports.find(({ n }) => n === name)
    if (own !== undefined) return this.#isLocalValue(target, own.ln, seen)
    const stars = imports.filter(({ kind }) => kind === 'star')
    const opaque = stars.filter(
      ({ specifier }) => this.#target(target.imports[specifier])?.format !== 'module',
    )
    if (stars.some((star) => !opaque.includes(star) && this.#isValue(target, star, name, seen)))
      return true
    const provider = opaque.length === 1 ? opaque[0] : this.#providerOf(name, target, opaque)
    if (provider !== undefined)
      this.#starred.set(provider, (this.#starred.get(provider) ?? new Set<string>()).add(name))
    return opaque.length > 0
  }

  /**
   * Returns the first of the `export *` statements in `stars` whose target appears to export `name`. A name that two
   * statements re-export would be ambiguous.
   */
  #providerOf(
    name: string,
    barrel: Source,
    stars: readonly ImportStatement[],
  ): ImportStatement | undefined {
    const fileOf = ({ specifier }: ImportStatement): Source | undefined =>
      this.#target(barrel.imports[specifier])
    const asKey = new RegExp(`[{,]\\s*(async )?${escaped(name)}\\s*[:(,}]`)
    const exportedPart = (code = ''): string => /\bmodule\.exports\b[^]*/.exec(code)?.[0] ?? ''
    return (
      stars.find((star) => this.#namesOf(fileOf(star)).includes(name)) ??
      stars.find((star) => asKey.test(exportedPart(fileOf(star)?.code)))
    )
  }

  #isLocalValue(source: Source, local = '', seen?: Set<string>): boolean {
    const statement = this.#lex(source).imports.find(({ bindings }) => bindings.has(local))
    return !statement || this.#isValue(source, statement, statement.bindings.get(local) ?? '', seen)
  }

  #namesOf(source: Source | undefined, seen = new Set<Source>()): string[] {
    if (source?.format === 'json') return Object.keys(Object(JSON.parse(source.code)) as object)
    if (source?.format !== 'commonjs' || seen.has(source)) return []
    seen.add(source)
    initSync()
    const { exports, reexports } = parseCommonJs(source.code)
    const inherited = reexports.map((specifier) => this.#target(source.requires[specifier]))
    return [...exports, ...inherited.flatMap((each) => this.#namesOf(each, seen))]
  }

  #target(url: string | undefined): Source | undefined {
    return url?.startsWith('file:') ? this.#snapshot[fileURLToPath(url)] : undefined
  }

  #lex(source: Source): Lexed {
    const isScript = source.format === 'module' || source.format === 'commonjs'
    const lexed = this.#lexed.get(source) ?? {
      imports: isScript ? importStatements(source.code) : [],
      exports: source.format === 'module' ? parse(source.code)[1] : [],
    }
    this.#lexed.set(source, lexed)
    return lexed
  }
}

function escaped(text: string): string {
  return text.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&')
}
