import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, expect, it } from 'vitest'
import { NEWEST_DEFAULTS } from '../../kits/defaults.ts'
import { sampleFolder, troupe, troupeDev, troupeStart } from '../support/troupe-command.ts'

const folder = sampleFolder()
afterAll(() => rmSync(folder, { recursive: true }))

const save = (fields: string) =>
  writeFileSync(
    join(folder, 'app.ts'),
    `import { defineApp } from 'troupe'\nexport default defineApp({ ${fields} })\n`,
  )
const noticesIn = ({ output }: { output: string }) =>
  output.split('\n').filter((line) => line.includes('sets no defaults'))
const CURE = `Set defaults: '${NEWEST_DEFAULTS}' in defineApp`

it('troupe dev names the value of defaults once, for three nodes and a reload', async () => {
  save(`name: 'first'`)
  await using dev = troupe(folder, ['dev', '--port', '0'])
  await dev.line('Ready with 3 nodes')
  save(`name: 'first', actors: []`)
  await dev.line('reloaded')

  expect(noticesIn(await dev.stop())).toEqual([expect.stringContaining(CURE)])
})

it('troupe dev prints the notice when a reload has removed defaults, also with --json', async () => {
  save(`name: 'first', defaults: '0.9'`)
  await using dev = await troupeDev(folder, '--nodes', '1')
  save(`name: 'first'`)
  await dev.ready()

  expect(noticesIn(await dev.stop())).toHaveLength(1)
})

it.each([
  [`name: 'first'`, [{ level: 30, msg: expect.stringContaining(CURE) }]],
  [`name: 'first', defaults: '0.9'`, []],
])(
  'troupe start logs a notice at the level info only without defaults: %s',
  async (fields, expected) => {
    save(fields)
    await using node = await troupeStart(folder, { TROUPE_STORE: join(folder, 'store') })

    expect(noticesIn(await node.stop()).map((line) => JSON.parse(line))).toMatchObject(expected)
  },
)
