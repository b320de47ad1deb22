import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { root } from '../../repo/repository.ts'
import { program, troupe } from '../support/troupe-command.ts'

vi.setConfig({ testTimeout: 120_000 })
const ENTITY = "entities: { visits: troupe.entity('visits', { state: 0, methods: {} }) }"
const IN_MEMORY =
  "entities: { page: troupe.EntityType.create('page', () => troupe.Behaviors.ignore) }"
const STORED_ACTOR = `entities: {}, actors: [troupe.actor('tally', () => DurableState.behavior({
  id: 'tally|all', empty: 0, onRecovered: () => console.log('recovered'), onCommand: () => Effect.none }))]`

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-default-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  return folder
}

function start(folder: string, fields: string, ...flags: string[]) {
  const app = `import * as troupe from 'troupe'
    import { DurableState, Effect } from 'troupe/persistence'
    export default troupe.defineApp({ name: 'shop', ${fields} })`
  writeFileSync(join(folder, 'app.ts'), app)
  const addresses = ['--port', '0', '--host', '127.0.0.1', '--advertised-host', '127.0.0.1']
  return troupe(folder, ['start', ...addresses, '--drain-ms', '0', ...flags])
}

async function expectLine(text: string, ...args: Parameters<typeof start>): Promise<string> {
  await using node = start(...args)
  expect(await node.line(text)).toContain(text)
  return (await node.stop()).output
}

describe('troupe start without a store', () => {
  it.each([ENTITY, "entities: {}, durableKeys: ['views']"])(
    'refuses an app with %s, and creates nothing',
    async (fields) => {
      const folder = newFolder()

      const { code, output } = await start(folder, fields).ended

      expect([code, existsSync(join(folder, '.troupe'))]).toEqual([1, false])
      expect(output).toMatch(/^INVALID_SETTING: .*TROUPE_STORE.*--store \.troupe/)
    },
  )

  it('takes a folder .troupe that exists', async () => {
    const folder = newFolder()
    mkdirSync(join(folder, '.troupe'))

    await expectLine('node is ready', folder, ENTITY)
  })

  it('runs actors in memory, but stores nothing in the folder that it has created until that is named once', async () => {
    const folder = newFolder()
    await expectLine('node is ready', folder, IN_MEMORY)

    await expectLine('--store .troupe', folder, ENTITY)
    expect(await expectLine('--store .troupe', folder, STORED_ACTOR)).not.toContain('recovered')

    await expectLine('recovered', folder, STORED_ACTOR, '--store', '.troupe')
    await expectLine('recovered', folder, STORED_ACTOR)
  })
})

describe('start() without a store', () => {
  const UNSET = '{ store: process.env.UNSET }'
  const PRODUCTION = { NODE_ENV: 'production' }

  function embed(folder: string, fields: string, options: string, variables: object) {
    symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
    const server = `import * as troupe from 'troupe'
      await (await troupe.start(troupe.defineApp({ name: 'shop', ${fields} }), ${options})).stop()`
    return program(folder, [process.execPath, '--input-type=module', '-e', server], variables).ended
  }

  it.each([
    [UNSET, {}],
    ['{}', PRODUCTION],
  ])('refuses an app that stores data with the options %s and %j', async (options, variables) => {
    const folder = newFolder()

    const { code, output } = await embed(folder, ENTITY, options, variables)

    expect([code, existsSync(join(folder, '.troupe'))]).toEqual([1, false])
    expect(output).toContain('has no store. The option store of start() is undefined')
  })

  it.each([
    ['a script that names no store', ENTITY, '{}', {}, false],
    ['an app beside an existing .troupe', ENTITY, UNSET, PRODUCTION, true],
    ['an app that names .troupe', ENTITY, "{ store: '.troupe' }", PRODUCTION, false],
    ['an app that stores nothing', IN_MEMORY, UNSET, PRODUCTION, false],
  ])('runs %s', async (_, fields, options, variables, hasFolder) => {
    const folder = newFolder()
    if (hasFolder) mkdirSync(join(folder, '.troupe'))

    expect(await embed(folder, fields, options, variables)).toMatchObject({ code: 0 })
  })
})
