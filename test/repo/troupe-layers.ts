/**
 * The folders of `packages/troupe/src`, from the top down. A file imports only from its own folder, from the rows
 * below it, and from the files in the root. Type imports count. `docs/architecture.md` has the same table.
 */
export const TROUPE_LAYERS: readonly (readonly string[])[] = [
  ['cli', 'test'],
  ['launcher'],
  ['loader'],
  ['server'],
  ['node'],
  ['actors', 'entity'],
  ['record'],
  ['crash-guard'],
  ['store'],
  ['client'],
  ['api'],
  ['edge'],
  ['sockets'],
]

const SOURCE = 'packages/troupe/src/'
/** The entry files outside the layers. Each counts as a file of this folder. */
const ENTRIES: Readonly<Record<string, string>> = { 'index.ts': 'cli', 'client.ts': 'client' }
const ROOT = 'the root'

/** Why `from` must not import `to`, if the layers forbid it. Both are paths from the root of the repository. */
export function layerViolation(from: string, to: string): string | undefined {
  const [own, other] = [folderOf(from), folderOf(to)]
  if (own === undefined || other === undefined || own === other) return undefined
  const unknown = [own, other].find((folder) => rowOf(folder) < 0)
  if (unknown !== undefined) return `${unknown} is not a layer; add it to TROUPE_LAYERS`
  return rowOf(other) > rowOf(own)
    ? undefined
    : `${other} is not below ${own}; move the shared code down`
}

/** Whether a browser may have to load this file: it is in `client/` or below. */
export function runsInBrowsers(path: string): boolean {
  const folder = folderOf(path)
  return folder !== undefined && rowOf(folder) >= rowOf('client')
}

function folderOf(path: string): string | undefined {
  if (!path.startsWith(SOURCE)) return undefined
  const [first = '', ...rest] = path.slice(SOURCE.length).split('/')
  return rest.length > 0 ? first : (ENTRIES[first] ?? ROOT)
}

function rowOf(folder: string): number {
  return folder === ROOT
    ? TROUPE_LAYERS.length
    : TROUPE_LAYERS.findIndex((row) => row.includes(folder))
}
