import { join, relative } from 'node:path'
import { expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'
import { succeed } from '../support/troupe-command.ts'

const vitest = (folder: string, ...args: string[]) =>
  succeed(
    join(root, folder),
    [
      process.execPath,
      join(root, 'node_modules/vitest/vitest.mjs'),
      ...args,
      '--config',
      join(root, 'vitest.config.ts'),
    ],
    { NO_COLOR: '1' },
  )

it("npm test runs test files given by relative path from a package's folder", async () => {
  const files = ['src/max-register.test.ts', '../../test/crdt/printing.test.ts']

  expect(
    await succeed(join(root, 'packages/crdt'), ['npm', 'test', '--', ...files], { NO_COLOR: '1' }),
  ).toMatch(/Test Files +2 passed/)
})

it.each([
  ['packages/crdt', ['packages/crdt', 'test/crdt']],
  ['apps/ad-server/src', ['apps/ad-server', 'test/apps']],
])('vitest started in the folder %s selects only the tests in %j', async (folder, expected) => {
  const listed: { file: string }[] = JSON.parse(
    await vitest(folder, 'list', '--filesOnly', '--json'),
  )
  const folders = listed.map(({ file }) => relative(root, file).split(/[\\/]/, 2).join('/'))

  expect(new Set(folders)).toEqual(new Set(expected))
})
