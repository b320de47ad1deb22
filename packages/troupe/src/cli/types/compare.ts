/** Decides which differences between two tables need a word from the user, and says which. Pure. */
import { type App, definitionsOf } from '../../api/app.ts'
import type { Definition } from '../../api/entity.ts'
import { nameOfMirror } from '../../api/mirror.ts'
import { optionPath, type StoredPart } from '../../api/stored-parts.ts'
import {
  type Added,
  baseOf,
  type Difference,
  Differences,
  type Gone,
  isMissing,
  type Narrowed,
} from './differences.ts'
import { HIDDEN, partPath, REMOVED, rootPath, type Table } from './table.ts'

export interface Problem {
  /** The path for `--accept`, with the code's names. */
  readonly path: string
  readonly text: string
}

export interface Comparison {
  readonly problems: readonly Problem[]
  /** The table to store once all problems are accepted. It remembers what is removed. */
  readonly next: Table
}

type Group = StoredPart['kind'] | 'arguments' | 'results' | 'mirrors'
/** A difference with its path as `storedAs` and `retired` take it. */
type Named<D = Difference> = D & { readonly name: string; readonly group: Group }

export function compare(before: Table, after: Table, app: App): Comparison {
  const differences = new Differences(before, after)
  const definitions = definitionsOf(app)
  const next = new Map(after)
  const problems: Problem[] = []
  for (const definition of definitions.values()) {
    const { name: type, parts, methods, queries, mirrors } = definition
    const versionPath = rootPath(type, 'version', '')
    const isRaised = definition.version > Number(before.get(versionPath)?.[0] ?? 1)
    next.set(versionPath, [`${definition.version}`])
    const report = (name: string, text: string): void => {
      const path = `${type}.${name}`
      if (!problems.some((each) => each.path === path && each.text === text))
        problems.push({ path, text })
    }
    const at = (
      group: Group,
      root: string,
      nameOf: (steps: readonly string[]) => string,
      part?: StoredPart,
    ): Named[] => {
      if (after.get(root)?.includes(HIDDEN)) {
        if (!before.get(root)?.includes(HIDDEN)) report(nameOf([]), HIDDEN_TEXT)
        return []
      }
      return differences
        .of(root, part)
        .map((each) => ({ ...each, group, name: nameOf(each.steps) }))
    }
    const stored = parts.flatMap((part) =>
      at(part.kind, partPath(type, part), (steps) => optionPath(parts, part, steps), part),
    )
    stored.push(...rowChanges(before, after, definition))
    const others = [...methods.keys(), ...queries.keys()].flatMap((method) => [
      at('arguments', rootPath(type, 'arguments', method), ([i, ...steps]) =>
        [i === undefined ? method : `${method}(${i})`, ...steps].join('.'),
      ),
      at('results', rootPath(type, 'results', method), (steps) =>
        [`${method}()`, ...steps].join('.'),
      ),
    ])
    for (const mirror of mirrors.map(nameOfMirror))
      others.push(
        at('mirrors', rootPath(type, 'mirrors', mirror), (steps) =>
          [`mirrors/${mirror}`, ...steps].join('.'),
        ),
      )
    const count = problems.length
    for (const changes of [stored, ...others]) judge(changes, definition, isRaised, report)
    // Stored values outlive their field. Accepting a removal says that they are converted, or never existed.
    for (const each of stored)
      if (
        each.type === 'Gone' &&
        !problems.slice(count).some(({ path }) => path === `${type}.${each.name}`)
      )
        next.set(each.path, [...new Set(each.kinds), REMOVED])
  }
  // Several apps in one folder share the file, and the rows of a removed collection or stream are still stored.
  for (const [path, kinds] of before) {
    const [type = '', root = ''] = [path.split('/')[0], path.split(/[.#]/)[0]]
    const isKept = definitions.has(type)
      ? path !== root && next.get(root)?.includes(REMOVED)
      : !app.retired?.includes(type)
    if (isKept) next.set(path, kinds)
  }
  return { problems, next }
}

/** Lists the collections and streams that are gone or new. */
function rowChanges(before: Table, after: Table, { name: type, parts }: Definition): Named[] {
  const changes: Named[] = []
  for (const group of ['collections', 'streams'] as const) {
    const prefix = `${rootPath(type, group, '')}/`
    for (const [path, kinds] of before) {
      if (!path.startsWith(prefix) || /[.#]/.test(path) || after.has(path)) continue
      const name = optionPath(parts, { kind: group, name: path.slice(prefix.length) }, [])
      const [isOld, own] = [kinds.includes(REMOVED), kinds.filter((kind) => kind !== REMOVED)]
      changes.push({
        type: 'Gone',
        group,
        name,
        path,
        steps: [],
        kinds: own,
        isOld,
        isRecursive: false,
      })
    }
    for (const part of parts) {
      const [path, name] = [partPath(type, part), optionPath(parts, part, [])]
      if (part.kind === group && !before.has(path))
        changes.push({ type: 'Added', group, name, path, steps: [], kinds: [], isFilled: true })
    }
  }
  return changes
}

/** Reports the problems among all that one type stores, or within one argument list, result or mirror. */
function judge(
  changes: readonly Named[],
  { name: type, retired, accepts }: Definition,
  isVersionRaised: boolean,
  report: (name: string, text: string) => void,
): void {
  const advise = ({ name, group }: Named, fact: string, cure: string, otherwise = ''): void => {
    const check = `Check that migrate converts ${name}, then run with --accept ${shellWord(`${type}.${name}`)}.`
    report(name, `${fact}. ${isVersionRaised && group === 'state' ? check + otherwise : cure}`)
  }
  const diverted = changes.filter((each) => each.type === 'Diverted')
  for (const each of diverted)
    report(each.name, `gets another stored name from a line of storedAs. ${unionObstacle(each)}.`)
  const added = changes.filter((each) => each.type === 'Added')
  // A result is often the state itself, so a retired field may leave it too.
  const gone = changes
    .filter((each) => each.type === 'Gone')
    .filter(({ name }) => !diverted.some((each) => each.name === name))
    .filter(
      ({ name, group, steps }) => !retired.includes(group === 'results' ? steps.join('.') : name),
    )
  const renamed = new Set<Named>()
  for (const old of gone) {
    const twins = added.filter((each) => isTwin(old, each))
    // A rename may take two runs. The record of shapes sees that for a field of a sample.
    const unseen = twins.filter(({ isFilled }) => !isFilled)
    const candidates = old.isOld || old.group === 'results' ? unseen : added
    if (candidates.length === 0 && old.group !== 'mirrors') continue
    const [twin] = twins
    const isClear =
      twin &&
      twins.length === 1 &&
      !gone.some(
        (each) => each.name !== old.name && (old.isOld || !each.isOld) && isTwin(each, twin),
      )
    if (isClear) renamed.add(twin)
    const names = [...new Set((twins.length > 0 ? twins : candidates).map(({ name }) => name))]
    const news =
      names.length > 0 ? `, and ${names.join(', ')} ${names.length > 1 ? 'are' : 'is'} new` : ''
    const obstacle = renameObstacle(old, twins)
    const cure = CURES[old.group] ?? renameCure(old, obstacle, isClear ? twin.name : undefined)
    const otherwise = obstacle
      ? ''
      : ' Use storedAs instead only if migrate passes it on unchanged.'
    advise(old, `${old.isOld ? 'was removed earlier' : 'is gone'}${news}`, cure, otherwise)
  }
  for (const each of changes) {
    if (each.type === 'Narrowed') {
      const lost = lostKinds(each, accepts)
      const cure =
        CURES[each.group] ??
        (each.group === 'state'
          ? 'Keep that in its type, or convert the stored values with version and migrate.'
          : 'Keep that in its type until a backfill has converted the stored rows.')
      if (lost.length > 0) advise(each, `may still be ${lost.join(' or ')}`, cure)
    } else if (each.type === 'Renumbered')
      advise(each, `changes its meaning: ${each.kinds.join('; ')}`, ENUM_CURE)
    else if (
      each.type === 'Added' &&
      isMissing(each) &&
      !renamed.has(each) &&
      each.group !== 'results'
    )
      advise(each, 'is new, and older values lack it', missingCure(each))
  }
}

/** Returns whether `added` is beside `gone`, and could hold its values. */
function isTwin(gone: Named<Gone>, added: Named<Added>): boolean {
  const parentOf = (path: string): string =>
    path.replace(path.includes('.') ? /[^.]*$/ : /[^/]*$/, '')
  const kindsOf = ({ kinds }: Difference): string[] =>
    kinds.filter((kind) => !isNothing(kind)).map(baseOf)
  const [old, now] = [kindsOf(gone), kindsOf(added)]
  const fits = gone.steps.length === 0 || old.some((kind) => now.includes(kind))
  return fits && parentOf(gone.path) === parentOf(added.path)
}

function lostKinds(
  { name, group, kinds, now, hasGained }: Named<Narrowed>,
  accepts: readonly string[],
): string[] {
  // A result may become narrower or wider, but callers would not expect a replacement.
  if (group === 'results')
    return hasGained && !now.every(isNothing) ? kinds.filter((kind) => !isNothing(kind)) : []
  // 'status: string' stays in the code, so it must not hide the later loss of one string among others.
  const isAccepted = (base: string): boolean =>
    accepts.includes(`${name}: ${base}`) && !now.map(baseOf).includes(base)
  return kinds.filter((kind) => !isAccepted(baseOf(kind)))
}

/** Returns why `storedAs` cannot keep the values of a field, or `undefined` if it can. */
function renameObstacle(gone: Named<Gone>, twins: readonly Named<Added>[]): string | undefined {
  if (gone.group === 'streams' && gone.steps.length === 0) return 'A stream cannot be renamed'
  if (twins.length === 0)
    return 'If it has moved or changed its kind, convert its values with migrate or a backfill'
  if (gone.isRecursive)
    return 'storedAs cannot reach every level of a recursive type, so keep the name, or convert the values'
  return [gone, ...twins].some((each) => each.isElsewhere) ? unionObstacle(gone) : undefined
}

function unionObstacle({ group }: Named): string {
  const means = group === 'state' ? 'version and migrate' : 'a backfill'
  return `storedAs cannot rename a field in only one member of a union, so rename it in all members, or convert it with ${means}`
}

function renameCure(gone: Named<Gone>, obstacle?: string, newName?: string): string {
  const stored = quoted(gone.steps.at(-1) ?? gone.path.replace(/.*\//, ''))
  const key = newName && (/^[a-z_$][\w$]*$/i.test(newName) ? newName : quoted(newName))
  const step = key
    ? `add storedAs: { ${key}: ${stored} }`
    : `give its new name the value ${stored} in storedAs`
  return `${obstacle ?? `If it was renamed, ${step}`}. If its values are no longer needed, add retired: [${quoted(gone.name)}].`
}

function missingCure({ group, steps }: Named<Added>): string {
  if (group === 'arguments') return 'Make it optional.'
  const isTopOfRow = group !== 'state' && steps.length === 1
  return (
    CURES[group] ?? `Make it optional${isTopOfRow ? ', or give it a value in rowDefaults' : ''}.`
  )
}

function isNothing(kind: string): boolean {
  return kind === 'undefined' || kind === 'null'
}

export function shellWord(word: string): string {
  return /^[\w./-]+$/.test(word) ? word : `"${word.replaceAll(/["$`]/g, '\\$&')}"`
}

function quoted(text: string): string {
  return `'${text.replaceAll(/['\\]/g, '\\$&')}'`
}

const CURES: Readonly<Partial<Record<Group, string>>> = {
  arguments:
    'Pending sends, old nodes and open pages still pass the old form, so take both for one release.',
  results: 'Old nodes and open pages still expect the old form, so return both for one release.',
  mirrors: 'Old and new entries would mix, so give the mirror a new name.',
}
const ENUM_CURE = 'Keep the numbers of the enum, and add new members at its end.'
const HIDDEN_TEXT =
  'has no type that the compiler can see, so it cannot be compared. Remove what hides it, such as any, or the annotation Entity or App.'
