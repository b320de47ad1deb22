import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'

/**
 * What a program can rely on, as one line for each export, member, string literal of a union, optional
 * member and accepted argument count. Additions to the API only add lines. Reads the built declarations.
 */
export function publicApi(checkout: string): string[] {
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
  type Untyped = typeof ts
  const isOurs = (node: Untyped): boolean =>
    node?.getSourceFile().fileName.startsWith(packages) &&
    !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private)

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
  return [...lines].sort()
}
