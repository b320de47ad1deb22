import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Figures } from './footprint.ts'
import { HeapSnapshot } from './heap-snapshot.ts'

export const HEAP_FIGURE = 'heap bytes'

type Holder = readonly [label: string, node: number]

/**
 * Measures the heap bytes reachable from each app variable or field. References through the runtime or library closures
 * are not followed, to exclude runtime caches and recorded mock calls. A shared object counts toward the variable or
 * field nearest the heap's root.
 */
export async function heapFigures(): Promise<Figures> {
  const heap = await HeapSnapshot.take()
  const nodes = liveNodes(heap)
  const scopes = appScopes(heap, nodes)
  const isCharged = new Uint8Array(heap.size)
  const figures = new Map<string, number>()
  const holdersIn = (node: number): readonly Holder[] => {
    const [script, name] = [heap.scriptOf(node), heap.nameOf(node)]
    if (scopes.has(node))
      return [
        ...fieldsOf(heap, node, 'context', String),
        ...exportsOf(heap, node),
        ...blockVariablesOf(heap, node),
      ].map(([each, value]) => [`variable ${each} (${scopes.get(node)})`, value])
    if (name === 'RunningNode' && !isApp(script))
      return fieldsOf(heap, node, 'property', String)
        .filter(([each]) => each === 'deps')
        .flatMap(([, deps]) => fieldsOf(heap, deps, 'property', (each) => `deps.${each}`))
    if (!isApp(script) || heap.typeOf(node) !== 'object') return []
    return fieldsOf(heap, node, 'property', (each) => `${name}.${each} (${basename(script)})`)
  }
  /**
   * Adds the bytes reachable from one variable or field to its total. Skips closure variables and fields of the app's
   * classes, which get their own totals, unless they are reached through a collection.
   */
  const charge = ([label, start]: Holder): void => {
    let bytes = 0
    const stack: (readonly [node: number, isItem: boolean])[] = [[start, false]]
    for (let top = stack.pop(); top !== undefined; top = stack.pop()) {
      const [node, isItem] = top
      const [script, name] = [heap.scriptOf(node), heap.nameOf(node)]
      if (isCharged[node] === 1 || !isData(heap, node)) continue
      if (isScope(heap, node) ? !(isItem && scopes.has(node)) : isRuntime(script)) continue
      isCharged[node] = 1
      bytes += usedBytes(heap, node)
      const namesItsFields = !isItem && isApp(script) && heap.typeOf(node) === 'object'
      const isFunction = heap.typeOf(node) === 'closure'
      const hasItems = isItem || COLLECTION.test(name) || heap.edgeCountOf(node) > FIELDS_MAX
      heap.forEachEdge(node, (to, type, field) => {
        if (type === 'weak' || field === '__proto__' || (type === 'internal' && SHARED.test(field)))
          return
        // For a library function, follow only its properties, such as a memoization cache.
        if (isFunction && (field === 'prototype' || (type !== 'property' && !isApp(script)))) return
        if (namesItsFields) {
          // Fields get their own totals. But a subclass of `Map`, for example, also has items, so count those here.
          if (type === 'internal' && ITEMS.test(field)) stack.push([to, true])
        } else if (
          !hasItems &&
          type === 'property' &&
          node === start &&
          COLLECTION.test(heap.nameOf(to))
        )
          charge([label.replace(/(?= \()|$/, () => `.${field}`), to])
        else stack.push([to, hasItems])
      })
    }
    const name = `${HEAP_FIGURE} in ${label}`
    if (bytes > 0) figures.set(name, (figures.get(name) ?? 0) + bytes)
  }
  for (const node of nodes) {
    if (scopes.has(node)) isCharged[node] = 1
    for (const holder of holdersIn(node)) charge(holder)
  }
  return figures
}

/** Lists the reachable heap nodes breadth-first, except those retained only by the test kit's logs. */
function liveNodes(heap: HeapSnapshot): readonly number[] {
  const nodes = [0]
  const isSeen = new Uint8Array(heap.size)
  for (const node of nodes) {
    if (KIT_RECORDS.has(heap.nameOf(node)) && isRuntime(heap.scriptOf(node))) continue
    heap.forEachEdge(node, (to, type, field) => {
      if (isSeen[to] === 1 || type === 'weak' || heap.typeOf(to) === 'code') return
      // Skip WeakMap tables, because each value is also reachable from its key.
      if (field.includes('WeakMap') && heap.typeOf(node) === 'array') return
      isSeen[to] = 1
      nodes.push(to)
    })
  }
  return nodes
}

function appScopes(heap: HeapSnapshot, nodes: readonly number[]): ReadonlyMap<number, string> {
  const scopes = new Map<number, string>()
  for (const node of nodes) {
    const script = heap.typeOf(node) === 'closure' ? heap.scriptOf(node) : undefined
    if (!isApp(script)) continue
    let scope = heap.child(node, 'context')
    for (; scope !== undefined && !scopes.has(scope); scope = heap.child(scope, 'previous'))
      scopes.set(scope, basename(script))
  }
  return scopes
}

function fieldsOf(
  heap: HeapSnapshot,
  node: number,
  kind: 'context' | 'property',
  labelOf: (name: string) => string,
): readonly Holder[] {
  const holders: Holder[] = []
  heap.forEachEdge(node, (to, type, name) => {
    if (type === kind && name !== '__proto__') holders.push([labelOf(name), to])
  })
  return holders
}

/**
 * Returns a block scope's variables (Vitest runs each module in a block). V8 lists names and values separately, and
 * omits values that are small integers. The lists may therefore not align, so each value is labeled with all its
 * possible names.
 */
function blockVariablesOf(heap: HeapSnapshot, scope: number): readonly Holder[] {
  const values: (readonly [index: number, node: number])[] = []
  const names: string[] = []
  heap.forEachEdge(scope, (to, type, _, index) => type === 'hidden' && values.push([index, to]))
  const info = values.length > 0 ? heap.child(scope, 'scope_info') : undefined
  if (info === undefined) return []
  heap.forEachEdge(info, (to) => heap.typeOf(to) === 'string' && names.push(heap.nameOf(to)))
  const skipped = Math.max(0, names.length - 1 - values.at(-1)![0])
  return values.map(([index, node]) => [
    names.slice(index, index + skipped + 1).join(' or ') || `number ${index + 1}`,
    node,
  ])
}

/** Returns a module's exported variables, which V8 stores in a table outside the module's scope. */
function exportsOf(heap: HeapSnapshot, scope: number): readonly Holder[] {
  const targets = (node: number): readonly number[] => {
    const all: number[] = []
    heap.forEachEdge(node, (to) => all.push(to))
    return all
  }
  const module = heap.child(scope, 'extension')
  if (module === undefined || !heap.nameOf(module).endsWith('SourceTextModule')) return []
  return targets(module)
    .map(targets)
    .flatMap((table) =>
      table.slice(1).flatMap((cell, i): Holder[] => {
        const isPair = heap.nameOf(cell) === 'system / Cell' && heap.typeOf(table[i]!) === 'string'
        return isPair ? [[heap.nameOf(table[i]!), cell]] : []
      }),
    )
}

/** Estimates a heap node's bytes, excluding spare capacity: an array counts 8 bytes per reference. */
function usedBytes(heap: HeapSnapshot, node: number): number {
  const references = heap.typeOf(node) === 'array' ? heap.edgeCountOf(node) : 0
  return references > 2 ? 8 * references : heap.bytesOf(node)
}

/** Returns whether a heap node counts as data. Code, built-in and mock functions, and process-wide roots do not. */
function isData(heap: HeapSnapshot, node: number): boolean {
  const type = heap.typeOf(node)
  if (type === 'closure') return !NOT_DATA.test(heap.scriptOf(node) ?? '')
  if (type === 'object') return !/^(global|process|Module|Object \/.*)$/.test(heap.nameOf(node))
  return type !== 'code' && type !== 'object shape' && type !== 'synthetic'
}

function isScope(heap: HeapSnapshot, node: number): boolean {
  return /^system \/ (Native)?Context/.test(heap.nameOf(node))
}

export function isApp(script: string | undefined): script is string {
  return !!script && !isRuntime(script) && !/^node:|[/\\]node_modules[/\\]/.test(script)
}

/**
 * Returns whether `script` belongs to Troupe or Node.js. Excludes `node:events` and `node:buffer`, whose objects hold
 * app data.
 */
export function isRuntime(script: string = ''): boolean {
  if (script.startsWith('node:')) return !/^node:(events|(internal\/)?buffer)$/.test(script)
  if (/[/\\]node_modules[/\\]/.test(script)) return /node_modules[/\\]@?troupe[/\\]/.test(script)
  return script.startsWith(PACKAGES.href) || script.startsWith(PACKAGES_PATH)
}

/** The folder of Troupe's packages, when running from Troupe's own repository. */
const PACKAGES = new URL('../../..', import.meta.url)
const PACKAGES_PATH = fileURLToPath(PACKAGES)
const KIT_RECORDS = new Set(['MessageLog', 'TestRecord', 'Timeline', 'Trace', 'WriteLog'])
const NOT_DATA =
  /^$|^node:|node_modules[/\\]@?(vitest|tinyspy|jest|sinon|chai|expect|mocha|jasmine)/
const ITEMS = /^(table|elements|buffer)$/
/** Matches V8's internal references to structures that objects share. */
const SHARED = /^(prototype|map|previous|extension|scope_info)$|WeakMap/
const COLLECTION = /^(Map|Set|Array)$/
/** An object with more references than this is treated as a collection, so its contents get no separate totals. */
const FIELDS_MAX = 16
