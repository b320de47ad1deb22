import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { root, sourcesIn } from './repository.ts'
import { MAY_IMPORT, violations } from './tidy-rules.ts'

describe('the repository', () => {
  const files = sourcesIn(['packages', 'apps', 'test', 'scripts'])

  it('violates none of the rules in tidy-rules.ts', { tags: 'long', timeout: 60_000 }, () => {
    expect(files.length).toBeGreaterThan(100)
    expect(
      violations(files),
      'Each line below ends with its cure. Code that must use real time or I/O is listed in test/repo/edge-files.ts',
    ).toEqual([])
  })

  it('constructs a PostgreSQL Pool under test/ only in the shared pool helper and three sample apps', () => {
    const creators = files.filter(
      ({ path, text }) => path.startsWith('test/') && /new (pg\.)?Pool\(/.test(text),
    )
    expect(
      creators.map(({ path }) => path).toSorted(),
      'Get the pool from postgresPool in test/processes/support/postgres-pool.ts',
    ).toEqual([
      // The pools of users' apps, which run outside the checkout.
      'test/bench/overload/actors-app.ts',
      'test/compat/releases/ledger-app.ts',
      'test/processes/command/platforms.long.test.ts',
      'test/processes/support/postgres-pool.ts',
    ])
  })

  it("declares in each package's and app's package.json only the runtime dependencies that MAY_IMPORT allows", () => {
    for (const [workspace, allowed] of Object.entries(MAY_IMPORT)) {
      const manifest = JSON.parse(readFileSync(join(root, workspace, 'package.json'), 'utf8')) as {
        dependencies?: Record<string, string>
      }
      const undeclared = Object.keys(manifest.dependencies ?? {}).filter(
        (name) => !allowed.includes(name),
      )
      expect(
        undeclared,
        `Remove these from ${workspace}/package.json, or add them to MAY_IMPORT in test/repo/tidy-rules.ts`,
      ).toEqual([])
    }
  })

  it('has an entry in MAY_IMPORT for every package and app', () => {
    const workspaces = ['packages', 'apps'].flatMap((folder) =>
      readdirSync(join(root, folder)).map((name) => `${folder}/${name}`),
    )
    expect(
      workspaces.toSorted(),
      'Give each folder of packages/ and apps/ one entry in MAY_IMPORT of test/repo/tidy-rules.ts',
    ).toEqual(Object.keys(MAY_IMPORT).toSorted())
  })

  it('has a README.md in every package and app', () => {
    for (const workspace of Object.keys(MAY_IMPORT)) {
      expect(existsSync(join(root, workspace, 'README.md')), `Write ${workspace}/README.md`).toBe(
        true,
      )
    }
  })
})

describe('the repository rules in tidy-rules.ts', () => {
  const at = (path: string, text: string) => violations([{ path, text }])

  it.each([
    [
      'an import of a higher-level package',
      "import { Cluster } from '@troupe/cluster'",
      'may not import @troupe/cluster',
    ],
    ['an import of an unlisted dependency', "import lodash from 'lodash'", 'may not import lodash'],
    [
      'a dynamic import of an unlisted dependency',
      "export const load = () => import('lodash')",
      'may not import lodash',
    ],
    [
      'a re-export from a forbidden package',
      "export { x } from '@troupe/testkit'",
      'may not import @troupe/testkit',
    ],
    [
      'a relative import from another package',
      "import { x } from '../../crdt/src/index.ts'",
      'leaves packages/actor',
    ],
    ['export *', "export * from './other.ts'", 'export *'],
    ['export * as', "export * as other from './other.ts'", 'export *'],
    ['a default export', 'export default 3', 'default export'],
    ['Date.now', 'export const now = () => Date.now()', 'Date.now'],
    ['new Date', 'export const now = () => new Date()', 'new Date()'],
    ['Math.random', 'export const draw = () => Math.random()', 'Math.random'],
    ['performance.now', 'export const now = () => performance.now()', 'performance.now'],
    ['setTimeout', 'setTimeout(() => {}, 1)', 'setTimeout'],
    ['setImmediate used as a value', 'export const later = setImmediate', 'setImmediate'],
    ['globalThis.setTimeout', 'globalThis.setTimeout(() => {}, 1)', 'globalThis.setTimeout'],
    ['queueMicrotask', 'queueMicrotask(() => {})', 'queueMicrotask'],
    ['destructuring Math', 'export const { random } = Math', 'parts of Math'],
    [
      'randomBytes from node:crypto',
      "import { randomBytes } from 'node:crypto'",
      'randomBytes is chance',
    ],
    [
      'an import of node:net',
      "import { connect } from 'node:net'",
      'node:net is the outside world',
    ],
    [
      'an import of node:fs/promises',
      "import { readFile } from 'node:fs/promises'",
      'node:fs/promises is the outside world',
    ],
    [
      'an import of fs without the node: prefix',
      "import { readFile } from 'fs'",
      'fs is the outside world',
    ],
    ['an exported WeakSet', 'export const seen: WeakSet<object> = new WeakSet()', 'hides state'],
  ])('report a forbidden construct: %s', (_, text, sentence) => {
    const found = at('packages/actor/src/planted.ts', `${text}\n`)
    expect(found).toHaveLength(1)
    expect(found[0]).toContain(sentence)
  })

  it('report an import cycle', () => {
    const found = violations([
      {
        path: 'packages/actor/src/a.ts',
        text: "import { b } from './b.ts'\nexport const a = () => b\n",
      },
      {
        path: 'packages/actor/src/b.ts',
        text: "import { a } from './a.ts'\nexport const b = () => a\n",
      },
    ])
    expect(found).toHaveLength(1)
    expect(found[0]).toContain('import cycle')
  })

  it.each([
    ['packages/sharding/src', 1],
    ['packages/troupe/src', 1],
    ['packages/actor/src/api', 1],
    ['packages/actor/src/runtime/cell', 0],
  ])(
    'report a cycle of type imports, except inside the runtime of actor (folder: %s; violations: %i)',
    (folder, count) => {
      const found = violations([
        { path: `${folder}/actor-cell.ts`, text: "import type { B } from './turn.ts'\n" },
        { path: `${folder}/turn.ts`, text: "import type { A } from './actor-cell.ts'\n" },
      ])
      expect(found).toHaveLength(count)
    },
  )

  it.each([
    ['record/planted.ts', "import { a } from '../entity/caller.ts'", 'entity is not below record'],
    ['api/planted.ts', "import type { A } from '../client/handles.ts'", 'client is not below api'],
    ['node/planted.ts', "export { a } from '../server/access.ts'", 'server is not below node'],
    ['cli/planted.ts', "await import('../test/index.ts')", 'test is not below cli'],
    ['planted.ts', "import { a } from './sockets/platform.ts'", 'sockets is not below the root'],
    ['entity/planted.ts', "import { a } from '../index.ts'", 'is not below entity'],
    ['client.ts', "import { a } from './record/record.ts'", 'record is not below client'],
    ['misc/planted.ts', "import { a } from '../errors.ts'", 'misc is not a layer'],
    ['client/http-client.ts', "import { a } from 'node:crypto'", 'runs in a browser too'],
    ['values.ts', "import { a } from 'node:util'", 'runs in a browser too'],
  ])(
    'report an import that violates the layering inside the troupe package (importing file: %s)',
    (file, text, sentence) => {
      expect(at(`packages/troupe/src/${file}`, text)).toEqual([expect.stringContaining(sentence)])
    },
  )

  it('report an import that violates the layering inside the ad server', () => {
    expect(
      at('apps/ad-server/src/catalog/planted.ts', "import { a } from '../actors/a.ts'"),
    ).toEqual([expect.stringContaining('actors is not below catalog')])
  })

  it('report an import that violates the layering inside the replicator', () => {
    expect(
      at('packages/replicator/src/exchange/planted.ts', "import { a } from '../quorum/a.ts'"),
    ).toEqual([expect.stringContaining('quorum is not below exchange')])
  })

  it.each([
    [
      'api/planted.ts',
      "import type { A } from '../runtime/cell/turn.ts'",
      'runtime is not below api',
    ],
    [
      'runtime/cell/planted.ts',
      "import { a } from '../../routing/a.ts'",
      'routing is not below runtime',
    ],
    ['base/planted.ts', "import { a } from '../index.ts'", 'entries is not below base'],
  ])(
    'report an import that violates the layering inside the actor package (importing file: %s)',
    (file, text, sentence) => {
      expect(at(`packages/actor/src/${file}`, text)).toEqual([expect.stringContaining(sentence)])
    },
  )

  it("report an app that imports a package's internal spi entry", () => {
    const found = at(
      'apps/ad-server/src/planted.ts',
      "import { internal } from '@troupe/actor/spi'\n",
    )
    expect(found[0]).toContain('may not import @troupe/actor')
  })

  it('allow OpenTelemetry imports only in their dedicated entry file', () => {
    const openTelemetry = "import { trace } from '@opentelemetry/api'\n"

    expect(at('packages/actor/src/opentelemetry.ts', openTelemetry)).toEqual([])
    expect(at('packages/actor/src/planted.ts', openTelemetry)).toHaveLength(1)
    // Nor do they come along with the main entry.
    const main = {
      path: 'packages/actor/src/index.ts',
      text: "export { registerActorMetrics } from './prometheus.ts'\n",
    }
    expect(violations([main, { path: 'packages/actor/src/prometheus.ts', text: '' }])).toEqual([
      'packages/actor/src/index.ts:1: ./prometheus.ts is an entry of its own, with optional dependencies; move what you need to another file',
    ])
  })

  it('report an import of a Node.js built-in in the crdt package, which runs in browsers', () => {
    expect(
      at('packages/crdt/src/planted.ts', "import { createHash } from 'node:crypto'\n"),
    ).toHaveLength(1)
  })

  it('do not report a comment, a string or harmless code that merely resembles a violation', () => {
    const text = [
      '// setTimeout(() => Date.now())',
      "export const text = 'Math.random()'",
      'export const at = (ms: number) => new Date(ms)',
      'export const timers = { setTimeout: () => {} }',
      'export const later = () => timers.setTimeout()',
      "import type { Server } from './server.ts'",
      "import { createHmac } from 'node:crypto'",
    ]
    expect(at('packages/actor/src/planted.ts', text.join('\n'))).toEqual([])
  })

  it('allow Date.now in a listed platform file, but not in an unlisted file', () => {
    expect(
      at('packages/actor/src/platform/node-platform.ts', 'export const now = () => Date.now()\n'),
    ).toEqual([])
    expect(
      at('packages/crdt/src/dot-store.ts', 'export const now = () => Date.now()\n'),
    ).toHaveLength(1)
  })
})

it('the repository rules report a cycle of type imports between actor-system.ts and its implementation', () => {
  const found = violations([
    {
      path: 'packages/actor/src/api/actor-system.ts',
      text: "import type { A } from '../runtime/system/system-core.ts'",
    },
    {
      path: 'packages/actor/src/runtime/system/system-core.ts',
      text: "import type { B } from '../../api/actor-system.ts'",
    },
  ])
  expect(found).toContainEqual(expect.stringContaining('import cycle'))
})
