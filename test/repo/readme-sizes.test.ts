import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { expect, it } from 'vitest'
import { expectReadmeSize } from './readme-sizes.ts'
import { filesIn, root } from './repository.ts'

const packages = (...names: string[]) => names.map((name) => `packages/${name}`)
const PARTS = {
  'The runtime': packages(
    'actor',
    'cluster',
    'crdt',
    'replicator',
    'sharding',
    'storage',
    'testkit',
  ),
  'The app layer': packages('persistence', 'troupe'),
  'Two apps': ['apps/ad-counter', 'apps/ad-server'],
}

/** Counts comments and empty lines too, and the pages' code, but no tests. */
function sourceLinesOf(workspace: string): number {
  const folder = join(root, workspace)
  return filesIn(folder)
    .filter((file) => /^(src|browser|page)\b.*\.(tsx?|m?js|css|html)$/.test(relative(folder, file)))
    .filter((file) => !/\.test(-support)?\.ts$/.test(file))
    .reduce((sum, file) => sum + readFileSync(file, 'utf8').split('\n').length - 1, 0)
}

it.each(Object.entries(PARTS))(
  'the README gives the source lines of "%s" within 5 percent',
  (part, workspaces) => {
    expectReadmeSize(
      part,
      'lines',
      workspaces.map(sourceLinesOf).reduce((a, b) => a + b),
    )
  },
)

it("the README's table of sizes covers every package and app", () => {
  const all = ['apps', 'packages'].flatMap((parent) =>
    readdirSync(join(root, parent)).map((name) => `${parent}/${name}`),
  )
  expect(
    Object.values(PARTS).flat().toSorted(),
    'Add the new folder to PARTS in this file',
  ).toEqual(all.toSorted())
})
