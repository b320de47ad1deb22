import { readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { describe, expect, it } from 'vitest'
import { isBroken, linksOf } from './links.ts'
import { root, sourcesIn } from './repository.ts'

const docs = readdirSync(join(root, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.md'))
  .map((name) => `docs/${name.replaceAll('\\', '/')}`)
const packages = readdirSync(join(root, 'packages')).map((name) => `packages/${name}/README.md`)
const pages = [
  'README.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'SECURITY.md',
  'test/README.md',
  'test/guarantees.md',
  ...docs,
  ...packages,
]

/**
 * The pages that `troupe init` of a release has named in users' own files. Those files outlive an upgrade, so never
 * remove from this list. An error message or tooltip needs no entry, since it names the manual in its own package.
 */
const RELEASED_LINKS = ['docs/one-page.md']

describe('the documentation pages', () => {
  it('have no broken relative links', () => {
    for (const page of pages) {
      const dead = linksOf(page).filter((target) => isBroken(target, page))

      expect.soft(dead, `These links of ${page} name no file or heading; correct them`).toEqual([])
    }
  })

  it('include the pages that projects made by past releases link to (RELEASED_LINKS)', () => {
    expect(
      RELEASED_LINKS.filter((target) => isBroken(target, 'README.md')),
      "Restore these pages, because users' projects link to them",
    ).toEqual([])
  })

  it('include every page that the source code or the project template links to', () => {
    const template = readdirSync(join(root, 'packages/troupe/template'), {
      recursive: true,
      withFileTypes: true,
    })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'utf8'))
    const named = [...sourcesIn(['packages', 'apps']).map(({ text }) => text), ...template].flatMap(
      (text) => text.match(/\bdocs\/[\w/-]+\.md(#[\w-]+)?/g) ?? [],
    )

    expect(named).toContain('docs/recipes/background-work.md#a-large-fan-out')
    expect(
      named.filter((target) => isBroken(target, 'README.md')),
      'Search packages/ and apps/ for these paths, and correct them',
    ).toEqual([])
  })

  it('docs/README.md links to every page under docs/, except decision records', () => {
    const listed = linksOf('docs/README.md').map((target) => posix.join('docs', target))
    const missing = docs.filter(
      (page) =>
        !['docs/README.md', ...listed].includes(page) &&
        !page.startsWith('docs/internals/decisions/'),
    )

    expect(missing, 'Add a row for each of these pages to docs/README.md').toEqual([])
  })
})
