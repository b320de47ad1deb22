import {
  mkdirSync,
  mkdtempSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import Module from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, describe, expect, it } from 'vitest'
import { troupe, troupeDev } from '../support/troupe-command.ts'

const scratch = realpathSync(mkdtempSync(join(tmpdir(), 'troupe loading-')))
afterAll(() => rmSync(scratch, { recursive: true }))

type Files = Record<string, string | object>

function write(folder: string, files: Files): string {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true })
    const text = typeof content === 'string' ? content : JSON.stringify(content)
    // A reload must not see half of the file.
    writeFileSync(join(folder, 'next'), text)
    renameSync(join(folder, 'next'), join(folder, name))
  }
  return folder
}

/** What the app prints after `SEEN`. It then exits, so that no node has to start. */
async function seenIn(
  folder: string,
  entry = 'app.ts',
  NODE_OPTIONS = '',
): Promise<Record<string, unknown>> {
  // A read-only file system has no temporary folder.
  const variables = { TMPDIR: join(folder, 'missing'), NODE_OPTIONS }
  const { output } = await troupe(folder, ['start', entry], variables).ended
  expect(output).toMatch(/^SEEN .*$/)
  return JSON.parse(output.slice('SEEN '.length))
}

const report = (value: string): string =>
  `console.log('SEEN', JSON.stringify(${value})); process.exit()`

const PROJECT: Files = {
  'tsconfig.json':
    '{ "extends": "./config/base", /* JSX */ "compilerOptions": { "jsxFactory": "h" } }',
  'config/base.json': { compilerOptions: { paths: { '@/*': ['../src/*'] } } },
  'node_modules/mailer/package.json': { main: 'main.js' },
  'node_modules/mailer/main.js':
    'exports.mode = process.env.MAIL; exports.hasCache = !!require.cache',
  'node_modules/mailer/extra.js': 'module.exports = 7',
  'node_modules/troupe/index.js': 'throw new Error("another copy of Troupe")',
  'shared/package.json': { name: 'shared', type: 'module', exports: './index.ts' },
  'shared/index.ts': 'export const shared: number = 1',
  'linked/package.json': { name: 'linked' },
  'linked/index.js': 'exports.linked = 010; exports.never = () => require("./missing")',
  'src/style.css': 'p { color: red }',
  'src/env.ts': 'process.env.MAIL = "test"',
  'src/pool.js': 'export const pool = {}',
  'src/types.ts':
    'export interface Order {}\nexport type Id = string\nexport enum Size { Large = 2 }',
  'src/barrel/index.ts': `export { Order, Size } from '../types'
    import { Id } from '../types.js'
    export { Id }`,
  'src/outer.ts': `export { Order } from './barrel'\nexport { two } from './legacy.cjs'`,
  'src/legacy.cjs': `module.exports = { one: 1, two: () => 2, pool: require('@/pool.js').pool }`,
  'src/assigned.cts': 'const three: number = 3\nexport = { three }',
  'src/babel.cjs': 'exports.__esModule = true; exports.default = "inner"',
  'src/late.ts': `import { other } from './cycle'\nglobalThis.ranLate = true\nexport const late: number = other`,
  'src/cycle.ts': `import './late'\nexport const other: number = 4`,
  'src/data.json': { port: 80, 'not-a-name': 1 },
  'src/mail.txt': 'Dear "you"',
  'src/mail.html': '<p>',
  'src/view.tsx': 'const h = (tag: string) => tag\nexport default <main />',
  'src/plugins/a.ts': `export const same: object = require('@/pool').pool`,
  'src/plugins/b.ts': `import view from '../view'\nexport const tag: string = view`,
  'src/plugins/c.json': { locale: 'de' },
  'src/plugins/unused.ts': 'this does not compile',
  'src/own-names.ts': `const require = 1, __filename = 2, __dirname = 3
    export const sum = require + __filename + __dirname`,
  'src/script.ts': `const __dirname = 'own'
    Object.assign(globalThis, { scriptFolder: __dirname })`,
  'src/hidden.ts': `export const separator: string = eval('require')('node:path').posix.sep`,
  'src/syntax.ts': `export const events: string[] = []
    const logged = (_: unknown, { name }: ClassMethodDecoratorContext) => void events.push(String(name))
    export class Cart { @logged add() {} }
    { using _ = { [Symbol.dispose]: () => events.push('disposed') } }
    type Skipped = 1

    export const fail = () => new Error().stack`,
  'app.ts': `#!/usr/bin/env node
    import './src/env'
    import { mode, hasCache } from 'mailer'
    import extra from 'mailer/extra'
    import { defineApp } from 'troupe'
    import { shared } from 'shared'
    import { linked } from 'linked'
    import './src/style.css'
    import equals = require('./src/assigned.cts')
    import { pool } from './src/pool.js'
    import { pool as aliased } from '@/pool'
    import { pool as imported } from '#pool'
    import { Order, Size } from './src/barrel'
    import * as barrel from './src/barrel'
    import { two as starred } from './src/outer'
    import legacy, { one, two } from './src/legacy.cjs'
    import * as legacyAll from './src/legacy.cjs'
    import { three } from './src/assigned.cjs'
    import babel from './src/babel.cjs'
    import data, { port } from './src/data.json'
    import attributed from './src/data.json' with { type: 'json' }
    import mail from './src/mail.txt'
    import html from './src/mail.html' with { type: 'text' }
    import view from './src/view'
    import { sum } from './src/own-names'
    import './src/script'
    import { separator } from './src/hidden'
    import { events, fail } from './src/syntax'
    const order: Order = {}
    const [a, b, c] = ['a', 'b', 'c']
    const ranEarly = 'ranLate' in globalThis
    const missing = await import('./src/' + 'missing' + a).catch((error) => error.code)
    let optional
    try { require('not-installed') } catch (error) { optional = error.code }
    ${report(`{
      order: [mode, ranEarly],
      packages: [hasCache, extra, shared, linked, typeof defineApp, missing, optional],
      identity: [aliased, imported, legacy.pool, require('./src/pool').pool].map((each) => each === pool),
      types: [Size.Large, Object.keys(barrel)],
      commonJs: [one, two(), legacyAll.two(), starred(), (await import('./src/legacy.cjs')).two(), three, equals.three],
      babel,
      required: [require('./src/late').late, require('./src/late').late === (await import('./src/late')).late],
      data: [port, data === attributed, data === require('./src/data.json'), mail, html],
      syntax: [view, sum, events, globalThis.scriptFolder, separator],
      computed: [
        (await import(\`./src/plugins/\${a}.ts\`)).same === pool,
        (await import('@/plugins/' + a)).same === pool,
        require(\`./src/plugins/\${b}\`).tag,
        (await import(\`./src/plugins/\${c}.json\`)).default.locale,
      ],
      places: [__dirname, __filename, import.meta.url, import.meta.resolve('./src/view.js'), require.resolve('@/view')],
      frame: fail().split('\\n')[1],
    }`)}`,
}

it.each(['module', undefined])(
  'troupe start loads an app that mixes ES modules, CommonJS, path aliases and assets (package.json "type": %s)',
  async (type) => {
    const folder = write(join(scratch, String(type)), {
      ...PROJECT,
      'package.json': { type, sideEffects: false, imports: { '#pool': './src/pool.js' } },
    })
    for (const name of ['shared', 'linked'])
      symlinkSync(join(folder, name), join(folder, 'node_modules', name))
    const [app, view] = [join(folder, 'app.ts'), join(folder, 'src/view.tsx')]
    expect(await seenIn(folder)).toEqual({
      order: ['test', false],
      packages: [true, 7, 1, 8, 'function', 'ERR_MODULE_NOT_FOUND', 'MODULE_NOT_FOUND'],
      identity: [true, true, true, true],
      types: [2, ['Size']],
      commonJs: [1, 2, 2, 2, 2, 3, 3],
      babel: type === 'module' ? { __esModule: true, default: 'inner' } : 'inner',
      required: [4, true],
      data: [80, true, true, 'Dear "you"', '<p>'],
      syntax: ['main', 6, ['add', 'disposed'], 'own', '/'],
      computed: [true, true, 'main', 'de'],
      places: [folder, app, pathToFileURL(app).href, pathToFileURL(view).href, view],
      frame: expect.stringContaining(`${join(folder, 'src/syntax.ts')}:7:31`),
    })
  },
)

it('troupe start loads a CommonJS entry file, and stack traces show the original source lines', async () => {
  const folder = write(join(scratch, 'cjs'), {
    'rate.ts': 'export default 19 as number',
    'app.cts': `import rate from './rate'
      type Skipped = 1
      const { stack } = new Error()
      module.exports = {}
      ${report(`{ rate, file: __filename, frame: stack.split('\\n')[1] }`)}`,
  })
  expect(await seenIn(folder, 'app.cts')).toEqual({
    rate: 19,
    file: join(folder, 'app.cts'),
    frame: expect.stringContaining('app.cts:3:25'),
  })
})

it.each([
  ['static', `import './main'`],
  ['computed', `await import(['./main.ts'][0])`],
])(
  'troupe start loads an app with import cycles and re-exported CommonJS modules (app.ts imports main.ts with a %s path)',
  async (name, app) => {
    const folder = write(join(scratch, `cycles-${name}`), {
      'app.ts': app,
      'package.json': { type: 'module' },
      'node_modules/esm/package.json': { type: 'module', exports: './index.js' },
      'node_modules/esm/index.js': 'export default 5',
      'order.ts': `import './stock'
      let calls: number
      export function count() { return (calls = (calls ?? 0) + 1) }
      export class Order { text = \`\n}\nconst order\` }
      export namespace Order { export const max = 9 }
      export const order = 1`,
      'stock.ts': `import { count, order, Order } from './order'
      export const early = [typeof order, typeof Order, count()]`,
      'user.ts': `import five from 'esm'
      import { nameOf } from './session.cjs'
      export default { name: 'ann', greet: () => nameOf() + five }`,
      'session.cjs': `const user = require('./user')\nexports.nameOf = () => user.default.name`,
      'one.cjs': 'module.exports = { one: 1 }',
      'two.cjs': 'module.exports = { two: 2 }',
      'service.cjs': 'module.exports = new (class { get() { return 3 } })()',
      'größe.ts': 'export type Maß = 1\nexport const größe = 4',
      'barrel.ts': `export * from './one.cjs'\nexport * from './two.cjs'\nexport { Maß, größe } from './größe'`,
      'main.ts': `import { Order } from './order'
      import { early } from './stock'
      import user from './user'
      import { one, two, größe } from './barrel'
      import * as service from './service.cjs'
      ${report(`{
        early, late: [new Order().text, Order.max], mixed: user.greet(), names: [one, two, service.get(), größe],
      }`)}`,
    })
    expect(await seenIn(folder)).toEqual({
      early: ['undefined', 'undefined', 1],
      late: ['\n}\nconst order', 9],
      mixed: 'ann5',
      names: [1, 2, 3, 4],
    })
  },
)

/** Each `main.ts` exports `value`. */
const NEEDS_BUNDLE: Record<string, [Files, unknown]> = {
  'a require that reaches top-level await': [
    {
      'node_modules/slow/package.json': { type: 'module', exports: './index.js' },
      'node_modules/slow/index.js': `export { default } from './inner.js'`,
      'node_modules/slow/inner.js': 'export default await Promise.resolve(5)',
      'rates.ts': `export { default as rate } from 'slow'`,
      'main.ts': `export const value: number = require('./rates').rate`,
    },
    5,
  ],
  'a require cycle with export let': [
    {
      'counter.ts': `import { read } from './reader.cjs'
        export let count = 0
        export const add = () => (count++, read())`,
      'reader.cjs': `const counter = require('./counter')\nexports.read = () => counter.count`,
      'main.ts': `import { add, count } from './counter'\nexport const value = [add(), add(), count]`,
    },
    [1, 2, 2],
  ],
  'a require cycle inside a function': [
    {
      'reader.cjs': `exports.read = () => {\n  return require('./main').first\n}`,
      'main.ts': `import { read } from './reader.cjs'
        export const first = 1
        export const value = read() + 1`,
    },
    2,
  ],
  'a barrel over computed CommonJS names': [
    {
      'colors.cjs': `for (const name of ['red', 'blue']) exports[name] = name.length`,
      'sizes.cjs': `module.exports = Object.fromEntries([['large', 9]])`,
      'barrel.ts': `export * from './colors.cjs'\nexport * from './sizes.cjs'`,
      'main.ts': `import * as all from './barrel'\nexport const value = { ...all }`,
    },
    { red: 3, blue: 4, large: 9 },
  ],
}

it.each(Object.entries(NEEDS_BUNDLE))(
  'troupe start loads an app that works only when it is bundled (%s)',
  async (name, [files, value]) => {
    const folder = write(join(scratch, name), {
      ...files,
      'package.json': { type: 'module', imports: { '#once': './src/once.js' } },
      'src/once.js': `globalThis.runs = (globalThis.runs ?? 0) + 1
      export const [file, stack] = [import.meta.filename, new Error().stack]`,
      'src/plugins/a.ts': `export { file } from '#once'`,
      'app.ts': `import { stack } from './src/once.js'
      import { defineApp } from 'troupe'
      import { value } from './main'
      const { file } = await import(\`./src/plugins/\${'a'.trim()}.ts\`)
      ${report(`{ value, runs, file, troupe: typeof defineApp, frame: stack.split('\\n')[1] }`)}`,
    })
    expect(await seenIn(folder)).toEqual({
      value,
      runs: 1,
      file: join(folder, 'src/once.js'),
      troupe: 'function',
      frame: expect.stringContaining(`${join(folder, 'src/once.js')}:2:`),
    })
  },
)

const NEEDS_NO_BUNDLE: Record<string, Files> = {
  'a require of a package that has top-level await only behind import()': {
    'node_modules/lazy/package.json': { type: 'module', exports: './index.js' },
    'node_modules/lazy/index.js': `export const load = () => import('./inner.js')`,
    'node_modules/lazy/inner.js': 'export default await Promise.resolve(5)',
    'rates.ts': `export { load } from 'lazy'`,
    'main.ts': `require('./rates')`,
  },
  'a barrel over a file that has only a comment': {
    'later.ts': '// No exports yet.',
    'main.ts': `export * from './later'`,
  },
  'a barrel in a comment': {
    'sizes.cjs': 'exports.large = 9',
    'main.ts': `// export * from './sizes.cjs'\nexport { large } from './sizes.cjs'`,
  },
}

it.each(Object.entries(NEEDS_NO_BUNDLE))(
  'troupe start does not bundle an app merely because the app contains %s',
  async (name, files) => {
    const folder = write(join(scratch, name), {
      ...files,
      'node_modules/mailer/index.js': 'exports.mode = process.env.MAIL',
      'env.ts': 'process.env.MAIL = "test"',
      'app.ts': `import './env'
      import { mode } from 'mailer'
      import './main'
      ${report('{ mode, resolve: typeof import.meta.resolve }')}`,
    })
    expect(await seenIn(folder)).toEqual({ mode: 'test', resolve: 'function' })
  },
)

it.each([
  ['separate files', { 'main.ts': '' }],
  ['a bundle', NEEDS_BUNDLE['a require cycle with export let']![0]],
])(
  'a preloaded monitoring agent can intercept package imports when troupe start loads the app as %s',
  async (name, files) => {
    const folder = write(join(scratch, `agent with ${name}`), {
      ...files,
      'agent.mjs': `import Module from 'node:module'
      Module.register('./hooks.mjs', import.meta.url)
      const { require } = Module.prototype
      Module.prototype.require = function (id) { return id === 'queue' ? 'traced' : require.call(this, id) }`,
      'hooks.mjs': `export async function resolve(specifier, context, next) {
        const result = await next(specifier, context)
        return specifier === 'mailer' ? { ...result, url: result.url + '?traced' } : result
      }`,
      'tsconfig.json': { compilerOptions: { paths: { old: ['./node_modules/new/index.js'] } } },
      'node_modules/mailer/package.json': { type: 'module', exports: './index.js' },
      'node_modules/mailer/index.js': `export default import.meta.url.split('?')[1]`,
      'node_modules/queue/index.js': '',
      'node_modules/old/index.js': `module.exports = 'old'`,
      'node_modules/new/index.js': `module.exports = 'new'`,
      'inner/node_modules/queue/index.js': `module.exports = 'inner'`,
      'inner/index.ts': `export { default } from 'queue'`,
      'app.ts': `import './main'
      import mailer from 'mailer'
      import alias from 'old'
      import inner from './inner'
      ${report(`{ mailer, queue: require('queue'), aliases: [alias, require('old')], inner }`)}`,
    })
    expect(await seenIn(folder, 'app.ts', '--no-deprecation --import ./agent.mjs')).toEqual({
      mailer: 'traced',
      queue: 'traced',
      aliases: ['new', 'new'],
      inner: 'inner',
    })
  },
)

it('troupe dev reloads a bundled app when a source file changes', async () => {
  const folder = write(join(scratch, 'bundled-dev'), {
    'names.cjs': `exports['a'.trim()] = 1`,
    'barrel.ts': `export * from './names.cjs'`,
    'app.ts': `import { defineApp } from 'troupe'
      import * as all from './barrel'
      export default defineApp({
        name: 'shop', entities: {}, http: () => (_, response) => response.end(JSON.stringify(all)),
      })`,
  })
  await using dev = await troupeDev(folder, '--nodes', '1')
  const served = async (): Promise<unknown> => (await fetch(dev.url)).json()
  expect(await served()).toEqual({ a: 1 })
  write(folder, { 'names.cjs': `exports['b'.trim()] = 2` })
  await expect.poll(served, { timeout: 60_000 }).toEqual({ b: 2 })
})

it('troupe start emits decorator metadata for a class whose file imports types without the "type" modifier', async () => {
  const folder = write(join(scratch, 'metadata'), {
    'tsconfig.json': {
      compilerOptions: {
        experimentalDecorators: true,
        emitDecoratorMetadata: true,
        target: 'es2020',
      },
    },
    'node_modules/web/index.js': 'exports.serve = 1',
    'node_modules/only-types/index.d.ts': 'export interface Json {}',
    'reflect.ts': `export const seen: string[][] = []
      Reflect.metadata = (_, types) => () => void seen.push([types].flat().map((type) => type.name))
      export const inject = () => {}`,
    'tax.ts': `import './pricing'\nexport class Tax {}\nexport interface Rates {}`,
    'clock.ts': 'export default class Clock {}',
    'pricing.ts': `import { inject } from './reflect'
      import Clock from './clock'
      import { Rates, Tax } from './tax'
      import { Request, serve } from 'web'
      import { Json } from 'only-types'
      @inject export class Pricing {
        @inject name: string
        constructor(clock: Clock, rates: Rates, inCycle: Tax, request: Request, json: Json) {}
      }
      export const [served, stack] = [serve, new Error().stack]`,
    'app.ts': `import './tax'
      import { Pricing, served, stack } from './pricing'
      import { seen } from './reflect'
      ${report(`{ seen, served, fields: Object.keys(new Pricing()), frame: stack.split('\\n')[1] }`)}`,
  })
  expect(await seenIn(folder)).toEqual({
    seen: [['String'], ['Clock', 'Object', 'Object', 'Object', 'Object']],
    served: 1,
    fields: [],
    frame: expect.stringContaining(`${join(folder, 'pricing.ts')}:10:46`),
  })
})

describe('troupe dev', () => {
  const sources = (version: number): Files => ({
    'src/static.ts': `export default ${version} as number`,
    'src/lazy.ts': `export default ${version} as number`,
    'src/required.cjs': `module.exports = require(['./part'][0]).part * require('./unit').unit`,
    'src/unit.ts': 'export const unit: number = 1',
    'src/part.ts': `export { part } from './value'`,
    'src/value.ts': `export const part: number = ${version}`,
    'src/computed.ts': `export default ${version} as number`,
  })
  const folder = write(join(scratch, 'dev'), {
    ...sources(1),
    'tsconfig.json': { extends: './base.json' },
    'base.json': { compilerOptions: { paths: { '@/*': ['./src/*'] } } },
    'app.ts': `import { defineApp } from 'troupe'
      import first from '@/static'
      const name = ['./src/computed.ts'][0]
      const all = async () => [
        first, (await import('./src/lazy')).default, require('./src/required.cjs'), (await import(name)).default,
      ]
      export default defineApp({
        name: 'shop', entities: {}, http: () => async (_, response) => response.end(String(await all())),
      })`,
  })

  it('keeps serving the last good version after a compile error, and reloads once an imported file is fixed', async () => {
    await using dev = await troupeDev(folder, '--nodes', '1')
    const served = async (): Promise<string> => (await fetch(dev.url)).text()
    const serves = (text: string) => expect.poll(served, { timeout: 60_000 }).toBe(text)
    expect(await served()).toBe('1,1,1,1')

    write(folder, { 'src/lazy.ts': '\nexport default = 2' })
    expect(JSON.parse(await dev.line('Unexpected')).message).toBe(
      'src/lazy.ts:2:16: Unexpected "="\n  export default = 2',
    )
    rmSync(join(folder, 'src'), { recursive: true })
    await dev.line('Could not resolve')
    expect((await dev.run('node', 'restart', '1')).code).toBe(0)
    expect(await served()).toBe('1,1,1,1')

    write(folder, sources(2))
    await serves('2,2,2,2')
    write(folder, { 'src/computed.ts': 'export default 3' })
    await serves('2,2,2,3')
    write(folder, { 'src/value.ts': 'export const part = 3' })
    await serves('2,2,3,3')

    write(folder, { 'base.json': { compilerOptions: { paths: { '@/*': ['./new/deep/*'] } } } })
    await dev.line('Could not resolve \\"@/static')
    write(folder, { 'new/deep/static.ts': 'export default 4' })
    await serves('4,2,3,3')
  })
})

// Module hooks without `registerHooks` have a thread, in which Node.js itself runs the files of `--require` again.
it.each('registerHooks' in Module ? ['--import', '--require'] : ['--import'])(
  'troupe start applies --conditions to a dynamic import when a main-thread-only file is preloaded with %s',
  async (flag) => {
    const folder = write(join(scratch, `preload with ${flag}`), {
      'package.json': { imports: { '#mode': { sandbox: './sandbox.ts', default: './live.ts' } } },
      'sandbox.ts': `export default 'sandbox'`,
      'live.ts': `export default 'live'`,
      'plugin.ts': `export { default } from '#mode'`,
      'agent.cjs': `process.chdir('.')`,
      'app.ts': `const { default: mode } = await import(['./plugin.ts'][0]); ${report('{ mode }')}`,
    })
    const flags = `--conditions sandbox ${flag} ./agent.cjs`
    expect(await seenIn(folder, 'app.ts', flags)).toEqual({ mode: 'sandbox' })
  },
)
