import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'

export interface PublicApi {
  /**
   * What a program can rely on, as one line for each export, member, string literal of a union, optional
   * member and accepted argument count. Additions to the API only add lines.
   */
  readonly lines: readonly string[]
  /** The lines that name a member of a class with the tag `@internal`. Programs can call those too. */
  readonly internal: readonly string[]
}

/** Reads the built declarations. */
export function publicApi(checkout: string): PublicApi {
  // Only the compiler of the API reference has a JavaScript API.
  const ts = createRequire(join(checkout, 'scripts/api-docs/package.json'))('typescript')
  const packages = join(checkout, 'packages')
  const entries = new Map<string, string>()
  for (const name of readdirSync(packages)) {
    const { exports = {} } = JSON.parse(readFileSync(join(packages, name, 'package.json'), 'utf8'))
    for (const [path, { types }] of Object.entries<{ types?: string }>(exports)) {
      if (types !== undefined && path !== './spi')
        entries.set(name + path.slice(1), join(packages, name, types))
    }
  }
  const options = {
    strict: true,
    types: [],
    target: ts.ScriptTarget.ESNext,
    module: ts.ModuleKind.NodeNext,
  }
  const program = ts.createProgram([...entries.values()], options)
  const checker = program.getTypeChecker()
  const lines = new Set<string>()
  const internal = new Set<string>()
  type Untyped = typeof ts
  const isOurs = (node: Untyped): boolean =>
    node?.getSourceFile().fileName.startsWith(packages) &&
    !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private)
  const isInternal = (node: Untyped): boolean =>
    ts.isClassDeclaration(node.parent) &&
    ts
      .getLeadingCommentRanges(node.getSourceFile().text, node.pos)
      ?.some(({ pos, end }: Untyped) =>
        node.getSourceFile().text.slice(pos, end).includes('@internal'),
      )

  function list(path: string, type: Untyped, withMembers: boolean): void {
    lines.add(path)
    for (const variant of type.isUnion() ? type.types : [type]) {
      if (variant.isStringLiteral()) lines.add(`${path} = '${variant.value}'`)
      for (const call of [...variant.getCallSignatures(), ...variant.getConstructSignatures()]) {
        if (!isOurs(call.declaration)) continue
        for (let count = call.minArgumentCount; count <= call.parameters.length; count++)
          lines.add(`${path}(${count})`)
      }
      for (const member of withMembers ? variant.getProperties() : []) {
        if (/[#@]/.test(member.name) || !isOurs(member.declarations?.[0])) continue
        list(`${path}.${member.name}`, checker.getTypeOfSymbol(member), false)
        if (member.declarations.some(isInternal)) internal.add(`${path}.${member.name}`)
        if (member.flags & ts.SymbolFlags.Optional) lines.add(`${path}.${member.name}?`)
      }
    }
  }

  for (const [entry, file] of entries) {
    const source = program.getSourceFile(file)
    if (source === undefined) continue
    for (const alias of checker.getExportsOfModule(checker.getSymbolAtLocation(source))) {
      const symbol = alias.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(alias) : alias
      const isValue =
        symbol.flags & ts.SymbolFlags.Value &&
        !alias.declarations.some(ts.isTypeOnlyExportDeclaration)
      if (isValue) list(`${entry} ${alias.name}`, checker.getTypeOfSymbol(symbol), true)
      if (symbol.flags & ts.SymbolFlags.Type)
        list(`${entry} type ${alias.name}`, checker.getDeclaredTypeOfSymbol(symbol), true)
    }
  }
  const distinct = withoutReexports(lines)
  return { lines: distinct, internal: distinct.filter((line) => internal.has(line)) }
}

/** An entry such as `troupe/actor` that has every line of `actor` gets one line that says so. */
function withoutReexports(all: ReadonlySet<string>): string[] {
  const lines = new Set(all)
  for (const entry of new Set([...all].map((line) => line.split(' ')[0]))) {
    const copies = [...all]
      .filter((line) => line.startsWith(`${entry} `))
      .map((line) => `troupe/${line}`)
    if (!copies.every((line) => all.has(line))) continue
    for (const line of copies) lines.delete(line)
    lines.add(`troupe/${entry} re-exports ${entry}`)
  }
  return [...lines].sort()
}
