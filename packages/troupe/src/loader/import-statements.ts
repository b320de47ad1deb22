import { type ImportSpecifier, parse } from 'es-module-lexer/minimal'

/** An `import` statement, an `export * from`, or an `import()` of a literal. */
export interface ImportStatement {
  readonly kind: 'static' | 'star' | 'dynamic'
  readonly specifier: string
  /** The imported name for each local name; `*` for a namespace. */
  readonly bindings: ReadonlyMap<string, string>
  readonly type: string | undefined
  readonly start: number
  readonly end: number
}

export interface Edit {
  readonly start: number
  readonly end: number
  readonly text: string
}

/** Parses the imports of `code`, which must be compiler output without comments in import clauses. */
export function importStatements(code: string): ImportStatement[] {
  return parse(code)[0].flatMap((found) => (found.n === undefined ? [] : describe(code, found)))
}

function describe(code: string, { n, ss, se, s, e, d }: ImportSpecifier): ImportStatement {
  const kind = d >= 0 ? 'dynamic' : code.startsWith('export', ss) ? 'star' : 'static'
  const bindings = new Map<string, string>()
  if (kind === 'static') {
    const clause = code.slice(ss + 'import'.length, s - 1).replace(/from\s*$/, '')
    const [head = '', list = ''] = clause.split(/\{([^]*)\}/)
    for (const [, star, local = ''] of head.matchAll(/(\* as )?([^\s,]+)/g))
      bindings.set(local, star ? '*' : 'default')
    for (const [, name = '', local] of list.matchAll(/("[^"]*"|[^\s,]+)(?: as ([^\s,]+))?/g))
      bindings.set(local ?? name, name.replaceAll('"', ''))
  }
  const type = /type: "(\w+)"/.exec(code.slice(e, se))?.[1]
  return { kind, specifier: n as string, bindings, type, start: ss, end: se }
}

export function printImport(bindings: Iterable<readonly [string, string]>, from: string): string {
  const list = Array.from(bindings, ([local, name]) => `${JSON.stringify(name)} as ${local}`)
  return `import { ${list.join(', ')} } from ${JSON.stringify(from)}`
}

/** Applies edits while preserving line numbers, so the source map stays valid. */
export function applyEdits(code: string, edits: readonly Edit[]): string {
  return edits
    .toSorted((a, b) => b.start - a.start)
    .reduce((result, { start, end, text }) => {
      const lineBreaks = result.slice(start, end).replace(/[^\n]/g, '')
      return result.slice(0, start) + text + lineBreaks + result.slice(end)
    }, code)
}
