import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join, relative, sep } from 'node:path'
import { filesIn } from '../repo/repository.ts'

/** For each public entry point, such as `troupe/actor`, its exports, and whether each is a value or only a type. */
export type Exports = ReadonlyMap<string, ReadonlyMap<string, 'value' | 'type'>>

/** Reads the exports of every entry point but `spi` from the sources. */
export function exportsOf(checkout: string): Exports {
  // Only the compiler of the API reference has a JavaScript API.
  const ts = createRequire(join(checkout, 'scripts/api-docs/package.json'))('typescript')
  const files = new Map<string, string>()
  for (const folder of readdirSync(join(checkout, 'packages'))) {
    const home = join(checkout, 'packages', folder)
    const { name, exports } = JSON.parse(readFileSync(join(home, 'package.json'), 'utf8'))
    for (const [path, { '@troupe/source': source }] of Object.entries<Record<string, string>>(
      exports,
    ))
      if (source !== undefined && !path.endsWith('/spi'))
        files.set(name + path.slice(1), join(home, source))
  }
  const program = ts.createProgram([...files.values()], {
    types: [],
    noLib: true,
    module: ts.ModuleKind.NodeNext,
    customConditions: ['@troupe/source'],
  })
  const checker = program.getTypeChecker()

  /** Follows re-exports, because any of them may be `export type`. */
  function kindOf(symbol: typeof ts): 'value' | 'type' {
    if (!(symbol.flags & ts.SymbolFlags.Alias))
      return symbol.flags & ts.SymbolFlags.Value ? 'value' : 'type'
    if (symbol.declarations.some(ts.isTypeOnlyImportOrExportDeclaration)) return 'type'
    return kindOf(checker.getImmediateAliasedSymbol(symbol))
  }

  return new Map(
    [...files].map(([entry, file]) => {
      const symbols: (typeof ts)[] = checker.getExportsOfModule(
        checker.getSymbolAtLocation(program.getSourceFile(file)),
      )
      return [entry, new Map(symbols.map((symbol) => [symbol.name, kindOf(symbol)]))]
    }),
  )
}

/** Returns the text of each page for users, by its path. The pages in `docs/internals` are for maintainers. */
export function manualOf(checkout: string): Map<string, string> {
  const pages = ['docs', 'examples', 'packages', 'apps']
    .flatMap((folder) => filesIn(join(checkout, folder)))
    .map((file) => relative(checkout, file).split(sep).join('/'))
    .filter((page) => page.endsWith('.md') && !/^docs\/internals\/|\/src\//.test(page))
  return new Map(
    ['README.md', ...pages].map((page) => [page, readFileSync(join(checkout, page), 'utf8')]),
  )
}

/** Finds the names that `text` imports from Troupe's public entry points, in any block or in inline code. */
export function importsIn(text: string): { entry: string; name: string; isType: boolean }[] {
  const statement = /\bimport (type )?\{([^}]*)\} from '(troupe(?:\/[\w/-]+)?|@troupe\/[\w/-]+)'/g
  return [...text.matchAll(statement)]
    .flatMap(([, all, list = '', entry = '']) =>
      [...list.matchAll(/(?:^|,)\s*(type )?(\w+)/g)].map(([, one, name = '']) => ({
        entry,
        name,
        isType: Boolean(all ?? one),
      })),
    )
    .filter(({ entry }) => !entry.endsWith('/spi'))
}

/** Finds the identifiers in the scripts and the inline code of `text`, except the names of members. */
export function namesIn(text: string): string[] {
  const code = [...text.matchAll(/^```(\w*).*?\n(.*?)^```$|`([^`\n]+)`/gms)].map(
    ([, language = '', block, inline]) =>
      inline ?? (/^([jt]sx?|diff)$/.test(language) ? block : ''),
  )
  return code.join(' ').match(/(?<![\w-]|(?<!\.\.)\.)[A-Za-z]\w+/g) ?? []
}

/** Lists the exports of the package `troupe` that have one of `names`, as lines of `documented-names.txt`. */
export function linesOf(exports: Exports, names: ReadonlySet<string>): string[] {
  return [...exports]
    .filter(([entry]) => !entry.startsWith('@'))
    .flatMap(([entry, kinds]) =>
      [...kinds]
        .filter(([name]) => names.has(name))
        .map(([name, kind]) => `${entry} ${name} ${kind}`),
    )
    .sort()
}
