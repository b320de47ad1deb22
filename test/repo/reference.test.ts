import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { defaultActorSettings } from '../../packages/actor/src/api/settings.ts'
import {
  defaultConsumerControllerSettings,
  defaultProducerControllerSettings,
} from '../../packages/actor/src/delivery/settings.ts'
import { defaultClusterSettings } from '@troupe/cluster/spi'
import { defaultPersistenceSettings } from '../../packages/persistence/src/settings.ts'
import { defaultReplicatorSettings } from '@troupe/replicator/spi'
import { defaultShardingSettings } from '../../packages/sharding/src/settings.ts'
import { defaultShardingProducerSettings } from '../../packages/sharding/src/delivery/settings.ts'
import { describe, expect, it } from 'vitest'
import { root, sourcesIn } from './repository.ts'

const DEFAULTS: Record<string, object> = {
  ActorSettings: defaultActorSettings,
  ClusterSettings: defaultClusterSettings,
  ConsumerControllerSettings: defaultConsumerControllerSettings,
  LinkSettings: defaultClusterSettings,
  PersistenceSettings: defaultPersistenceSettings,
  ProducerControllerSettings: defaultProducerControllerSettings,
  ReplicatorSettings: defaultReplicatorSettings,
  SecuritySettings: defaultClusterSettings,
  ShardingProducerSettings: defaultShardingProducerSettings,
  ShardingSettings: defaultShardingSettings,
}
const UNITS: Record<string, number> = { s: 1e3, min: 6e4, h: 36e5, KiB: 2 ** 10, MiB: 2 ** 20 }
const sources = sourcesIn(['packages']).filter(({ path }) => !path.includes('.test'))

describe('docs/reference/settings.md', () => {
  // A comment before each table names its package and interfaces.
  const tables = page('settings')
    .split('<!-- ')
    .slice(1)
    .map((text) => {
      const [folder = '', ...types] = text.slice(0, text.indexOf(' -->')).split(' ')
      return { folder, types, rows: new Map(rowsOf(text).map(([name, value]) => [name, value])) }
    })

  it("covers the *Options and *Settings types that the packages' public index.ts files name", () => {
    const covered = new Set(tables.flatMap(({ types }) => types))
    const exported = sources
      .filter(({ path }) => path.endsWith('/index.ts') && !path.includes('/spi/'))
      .flatMap(({ text }) => text.match(/\b[A-Z]\w+(Options|Settings)\b/g) ?? [])

    expect(
      exported.filter((type) => !covered.has(type)),
      'Add a table for each of these types to docs/reference/settings.md, below a comment <!-- PACKAGE TYPE -->',
    ).toEqual([])
  })

  it.each(tables)(
    'lists the field names and defaults of these option types in $folder: $types',
    ({ folder, types, rows }) => {
      const fields = types.flatMap((type) => fieldsOf(folder, type))
      const known = fields.filter(({ value }) => value !== undefined)

      const cure = `In docs/reference/settings.md, give each field of ${types.join(' and ')} one row, with its default`
      expect(new Set(rows.keys()), cure).toEqual(new Set(fields.map(({ name }) => name)))
      expect(
        known.map(({ name }) => ({ name, value: normalized(rows.get(name) ?? '') })),
        cure,
      ).toEqual(known)
    },
  )
})

describe('docs/reference/entity-api.md', () => {
  // A comment before each table names its interface.
  const tables = page('entity-api').split('<!-- ')

  it.each(['Self', 'Collection', 'View', 'Task', 'EntityClient', 'StreamEntry', 'Found'])(
    'documents every member of the type %s, with its parameters and options',
    (type) => {
      const rows = rowsOf(tables.find((text) => text.startsWith(`${type} -->`)) ?? '')
      const documented = rows.map(([signature, meaning = '']) => ({
        signature,
        options: meaning.split('Options: ')[1]?.split(', ') ?? [],
      }))

      expect(documented).not.toEqual([])
      expect(
        documented,
        `In docs/reference/entity-api.md, give each member of ${type} one row, in the order of the source`,
      ).toEqual(membersOf(type))
    },
  )
})

it('docs/reference/metrics.md lists the metrics that the source code defines, each with its help text', () => {
  const metrics = sources.flatMap(({ text }) => metricsIn(text))
  const ofApps = sourcesIn(['apps']).flatMap(({ text }) => metricsIn(text, /'(ad_\w+)'/))

  expect(
    new Map(rowsOf(page('metrics')).map(([name, , help]) => [name, help])),
    'In docs/reference/metrics.md, give each metric one row, with the help text of the source',
  ).toEqual(
    new Map([...metrics.map(([name, help]) => [`troupe_${name}`, help] as const), ...ofApps]),
  )
})

it.each([
  [`'Open links.'`, 'Open links.'],
  [`"This node's links."`, "This node's links."],
  [String.raw`'This node\'s "open" links.'`, `This node's "open" links.`],
  ["`This node's links.`", "This node's links."],
])(
  "the check of docs/reference/metrics.md extracts a metric's help text from the string literal %s",
  (literal, help) => {
    expect(metricsIn(`['links', ${literal}, read]`)).toEqual([['links', help]])
  },
)

it("docs/reference/commands.md lists the commands and flags declared in cli/main.ts, with each flag's environment variable and default", () => {
  const main = readFileSync(join(root, 'packages/troupe/src/cli/main.ts'), 'utf8')
  const [declaration = '', option] = /function passwordFile\(\).*([^}]*)/.exec(main) ?? []
  const flags = main
    .replace(declaration, '')
    .replaceAll('passwordFile()', `${option}`)
    .split(/\.(?=option\(|addOption\(|showHelpAfterError\(|action\()/)
    .flatMap((call) => {
      const [, flag, name = ''] = /'(--([\w-]+)[^']*)'/.exec(call) ?? []
      if (flag === undefined) return []
      const variable = `TROUPE_${name.toUpperCase().replaceAll('-', '_')}`
      const [, value = ''] =
        /\.default\(\s*'?([^')]+)/.exec(call) ?? /, '?([\w.]+)'?\)\s*$/.exec(call) ?? []
      return [[flag, call.includes('fromEnv') ? variable : '', value.replaceAll('_', '')]]
    })
  const rows = page('commands').match(/^\| `-.*/gm) ?? []
  const literals = rows.map((row) =>
    row
      .split('|')
      .slice(1, 4)
      .map((cell) => cell.split('`')[1] ?? ''),
  )

  expect(
    literals,
    'In docs/reference/commands.md, give each flag one row, in the order of cli/main.ts',
  ).toEqual(flags)
  expect(
    page('commands').match(/(?<=^## `troupe )\w+/gm),
    'In docs/reference/commands.md, give each command one section, in the order of cli/main.ts',
  ).toEqual(main.match(/(?<=(?:command|remote)\(')\w+/g))
})

/** Finds each name that is followed by a sentence, in any kind of quotes. */
function metricsIn(text: string, start = /\[\s*'([a-z\d_]+)'/): [name: string, help: string][] {
  const sentence = /,\s*(?<quote>['"`])((?:\\.|(?!\k<quote>)[^\\\n])+\.)\k<quote>,/
  return [...text.matchAll(new RegExp(start.source + sentence.source, 'g'))].map(
    ([, name = '', , help = '']) => [name, help.replaceAll(/\\(.)/g, '$1')],
  )
}

function page(name: string): string {
  return readFileSync(join(root, `docs/reference/${name}.md`), 'utf8')
}

function rowsOf(text: string): string[][] {
  return (text.match(/^\| `.*/gm) ?? []).map((row) =>
    row
      .replaceAll('`', '')
      .split('|')
      .slice(1)
      .map((cell) => cell.trim()),
  )
}

/** A default comes from the exported defaults, or else from a literal in the field's doc comment. */
function fieldsOf(folder: string, type: string): { name: string; value: string | undefined }[] {
  const declaration = new RegExp(`^export interface ${type}\\b.*?^}`, 'ms')
  const [body = ''] = sources
    .filter(({ path }) => path.startsWith(`packages/${folder}/`))
    .flatMap(({ text }) => declaration.exec(text) ?? [])
  const defaults = DEFAULTS[type]
  return [...body.matchAll(/(.*?)^ {2}(?:readonly )?(\w+)\??[:(]/gms)]
    .filter(([, doc]) => !doc?.includes('@internal'))
    .map(([, doc = '', name = '']) => {
      if (defaults !== undefined) {
        const json = JSON.stringify(Reflect.get(defaults, name) ?? [])
        return { name, value: json.replace(/^(\[\]|\{\})$/, 'none').replace(/^"|"$/g, '') }
      }
      const stated = /default (?:`([^`]+)`\.|(true|false|\d[\d,.]*(?: (?:s|min|h|MiB))?))/i.exec(
        doc,
      )
      return { name, value: stated === null ? undefined : normalized(stated[1] ?? stated[2] ?? '') }
    })
}

/** The members of an interface of `troupe`, inherited ones first: `state`, or `start(name, options?)`. */
function membersOf(type: string): { signature: string; options: string[] }[] {
  const declaration = new RegExp(`^export interface ${type}\\b(.*?)\\{$(.*?)^}`, 'ms')
  const [, head = '', body = ''] = sources
    .filter(({ path }) => path.startsWith('packages/troupe/src/api/'))
    .flatMap(({ text }) => declaration.exec(text) ?? [])
  const parents = /extends (.*)/.exec(head.replaceAll(/<[^>]*>/g, ''))?.[1]?.match(/\w+/g) ?? []
  // The parameters may hold one more level of parentheses, for a callback.
  const member =
    /^ {2}(?=[\w(])(?:readonly )?(\w*)\??(?:<[^(]*>)?(?:\(((?:[^()]|\([^()]*\))*)\))?:/gm
  const own = [...body.matchAll(member)].map(([, name = '', parameters]) => {
    if (parameters === undefined) return { signature: name, options: [] }
    const names = parameters.replaceAll(/\(.*?\)/g, '').match(/\w+\??(?=:)/g) ?? []
    return { signature: `${name}(${names.join(', ')})`, options: optionsIn(parameters) }
  })
  return [...parents.flatMap((parent) => membersOf(parent)), ...own]
}

function optionsIn(parameters: string): string[] {
  const [, type] = /(?:options|query)\?: (\w+)/.exec(parameters) ?? []
  if (type === 'Pick') return parameters.match(/(?<=')\w+(?=')/g) ?? []
  return type === undefined ? [] : membersOf(type).map(({ signature }) => signature)
}

/** Converts a quantity to milliseconds or bytes. */
function normalized(text: string): string {
  const [, number, unit = ''] = /^([\d,]+(?:\.\d+)?)\.?(?: (\w+))?$/.exec(text) ?? []
  return number === undefined
    ? text
    : String(Number(number.replaceAll(',', '')) * (UNITS[unit] ?? 1))
}
