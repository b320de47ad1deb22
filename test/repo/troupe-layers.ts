/**
 * The folders of `packages/troupe/src`, from the top down. A file imports only from its own folder, from the rows
 * below it, and from the files in the root. Type imports count. `docs/internals/architecture.md` has the same table.
 */
export const TROUPE_LAYERS: readonly (readonly string[])[] = [
  ['cli', 'test', 'layers'],
  ['launcher'],
  ['loader'],
  ['server'],
  ['node'],
  ['actors', 'entity'],
  ['shape'],
  ['record'],
  ['crash-guard'],
  ['store'],
  ['client'],
  ['api'],
  ['edge'],
  ['sockets'],
]

/** The folders of the ad server, under the same rule. Its README has the same table. */
const AD_SERVER_LAYERS: readonly (readonly string[])[] = [
  ['main'],
  ['demo'],
  ['cli', 'app'],
  ['admin'],
  ['node'],
  ['serving'],
  ['actors'],
  ['catalog', 'report'],
  ['shared'],
]

/** The folders of the replicator, under the same rule. `docs/internals/architecture.md` has the same table. */
const REPLICATOR_LAYERS: readonly (readonly string[])[] = [
  ['driver'],
  ['recovery'],
  ['housekeeping', 'quorum', 'dataflow'],
  ['exchange', 'durable', 'subscriptions'],
  ['environment'],
  ['wire'],
  ['table'],
]

/** The folders of `actor`, under the same rule. `docs/internals/architecture.md` has the same table. */
const ACTOR_LAYERS: readonly (readonly string[])[] = [
  ['entries'],
  ['delivery', 'patterns', 'routing', 'process'],
  ['receptionist'],
  ['runtime'],
  ['diagnostics'],
  ['api'],
  ['refs', 'platform'],
  ['base'],
]

interface Layered {
  readonly source: string
  readonly layers: readonly (readonly string[])[]
  /** The entry files outside the layers. Each counts as a file of this folder. */
  readonly entries: Readonly<Record<string, string>>
}

const TROUPE: Layered = {
  source: 'packages/troupe/src/',
  layers: TROUPE_LAYERS,
  entries: { 'index.ts': 'cli', 'client.ts': 'client' },
}
const AD_SERVER: Layered = {
  source: 'apps/ad-server/src/',
  layers: AD_SERVER_LAYERS,
  entries: {
    'main.ts': 'main',
    'app.ts': 'app',
    'http-service.ts': 'app',
    'ad-node.ts': 'node',
    'settings-file.ts': 'node',
  },
}
const REPLICATOR: Layered = {
  source: 'packages/replicator/src/',
  layers: REPLICATOR_LAYERS,
  entries: {
    'environment.ts': 'environment',
    ...Object.fromEntries(
      'index spi distributed-data bounded-counters commands replies metrics replicator replicator-actor'
        .split(' ')
        .map((name) => [`${name}.ts`, 'driver']),
    ),
  },
}
const ACTOR: Layered = {
  source: 'packages/actor/src/',
  layers: ACTOR_LAYERS,
  entries: Object.fromEntries(
    ['index', 'spi', 'opentelemetry', 'prometheus', 'text'].map((name) => [
      `${name}.ts`,
      'entries',
    ]),
  ),
}
const ROOT = 'the root'

/** Why `from` must not import `to`, if the layers forbid it. Both are paths from the root of the repository. */
export function layerViolation(from: string, to: string): string | undefined {
  const project =
    [ACTOR, AD_SERVER, REPLICATOR].find(({ source }) => from.startsWith(source)) ?? TROUPE
  const [own, other] = [folderOf(project, from), folderOf(project, to)]
  if (own === undefined || other === undefined || own === other) return undefined
  const unknown = [own, other].find((folder) => rowOf(project, folder) < 0)
  if (unknown !== undefined) return `${unknown} is not a layer; add it to troupe-layers.ts`
  return rowOf(project, other) > rowOf(project, own)
    ? undefined
    : `${other} is not below ${own}; move the shared code down`
}

/** Whether a browser may have to load this file: it is in `client/` or below. */
export function runsInBrowsers(path: string): boolean {
  const folder = folderOf(TROUPE, path)
  return folder !== undefined && rowOf(TROUPE, folder) >= rowOf(TROUPE, 'client')
}

function folderOf({ source, entries }: Layered, path: string): string | undefined {
  if (!path.startsWith(source)) return undefined
  const [first = '', ...rest] = path.slice(source.length).split('/')
  return rest.length > 0 ? first : (entries[first] ?? ROOT)
}

function rowOf({ layers }: Layered, folder: string): number {
  return folder === ROOT ? layers.length : layers.findIndex((row) => row.includes(folder))
}
