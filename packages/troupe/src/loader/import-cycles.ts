/** Supports import cycles that work with bundlers and `tsc`'s CommonJS output, but not as ES modules. */
import { parse } from 'es-module-lexer/minimal'
import type { Edit } from './import-statements.ts'
import type { Scanned } from './scan.ts'

/** Uses Tarjan's algorithm for strongly connected components. */
export function cyclesOf(files: ReadonlyMap<string, Scanned>): Set<string>[] {
  const cycles: Set<string>[] = []
  const stack: string[] = []
  const lowest = new Map<string, number>()
  const visit = (path: string): number => {
    if (lowest.has(path)) return lowest.get(path) as number
    const index = stack.push(path) - 1
    lowest.set(path, index)
    const low = Math.min(index, ...Array.from(files.get(path)?.loads.keys() ?? [], visit))
    lowest.set(path, low)
    if (low < index) return low
    const members = stack.splice(index)
    for (const member of members) lowest.set(member, Infinity)
    if (members.length > 1) cycles.push(new Set(members))
    return Infinity
  }
  for (const path of files.keys()) visit(path)
  return cycles
}

/**
 * Checks whether to convert a cycle's files to CommonJS, which Node.js needs if the cycle contains a `require`. Returns
 * false if a file exports a mutable variable, because after conversion its importers would silently miss assignments.
 */
export function needsCommonJs(cycle: Set<string>, files: ReadonlyMap<string, Scanned>): boolean {
  const members = Array.from(cycle, (path) => files.get(path) as Scanned)
  return (
    members.some(({ loads }) =>
      [...loads].some(([to, kind]) => kind === 'require' && cycle.has(to)),
    ) && !members.some(({ contents }) => EXPORTS_VARIABLE.test(contents))
  )
}

const EXPORTS_VARIABLE = /\bexport\s+(?:let|var)\s|^(?:let|var) (\w+)[^]*\bexport\s*\{[^}]*\b\1\b/m

/**
 * Turns top-level declarations into `var`, so that reading one before its initialization yields undefined instead of
 * throwing.
 */
export function hoistDeclarations(code: string): Edit[] {
  const edits: Edit[] = []
  let isInClass = false
  for (const { 1: keyword, 2: name, index: start } of topLevel(code)) {
    if (keyword === 'class') edits.push({ start, end: start, text: `var ${name} = ` })
    else if (keyword)
      edits.push({ start, end: start + keyword.length, text: 'var'.padEnd(keyword.length) })
    else if (isInClass) edits.push({ start, end: start + 1, text: '};' })
    isInClass = keyword === 'class'
  }
  return edits
}

/**
 * Finds top-level declarations and closing braces, which the compiler leaves unindented. To exclude matches inside
 * template literals and comments, inserts an `import()` before each match, and keeps the match only if the lexer finds
 * that import.
 */
function topLevel(code: string): RegExpExecArray[] {
  const pattern = /^(?:(const|let|class) (\S+)|\}$)/gm
  const marked = code.replace(pattern, (text, _keyword, _name, at) => `import('@${at}');${text}`)
  const found = new Set(parse(marked)[0].map(({ n }) => n))
  return [...code.matchAll(pattern)].filter(({ index }) => found.has(`@${index}`))
}
