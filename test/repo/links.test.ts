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
 * The pages that the error messages and tooltips of a release name. Installed copies keep naming them, so add to this
 * list at a release, and never remove from it. No released alert rule or template names a page.
 */
const RELEASED_LINKS = [
  'docs/delivery.md', // since 0.1.0
  'docs/errors.md', // 0.1.0
  'docs/split-brain.md', // since 0.1.0
  'docs/reference/errors.md', // since 0.2.0
  'docs/recipes.md#a-large-fan-out', // since 0.4.0, in OUTBOX_FULL
  'docs/seeds-and-downing.md', // since 0.6.0
  'docs/leaks.md', // since 0.7.0
  'docs/exploring.md#what-is-delayed', // since 0.8.0
  'docs/upgrading.md#defaults', // since 0.9.0
  'docs/testing-apps.md#a-real-database', // 0.9.0
  'docs/one-page.md', // since 0.10.0
  'docs/real-io.md#a-real-database', // since 0.10.0
]

describe('the documentation pages', () => {
  it('have no broken relative links', () => {
    for (const page of pages) {
      const dead = linksOf(page).filter((target) => isBroken(target, page))

      expect.soft(dead, page).toEqual([])
    }
  })

  it('include the pages that error messages and tooltips of past releases link to (RELEASED_LINKS)', () => {
    expect(RELEASED_LINKS.filter((target) => isBroken(target, 'README.md'))).toEqual([])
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

    expect(named).toContain('docs/recipes.md#a-large-fan-out')
    expect(named.filter((target) => isBroken(target, 'README.md'))).toEqual([])
  })

  it('docs/README.md links to every page under docs/, except decision records and the pages in RELEASED_LINKS', () => {
    const listed = linksOf('docs/README.md').map((target) => posix.join('docs', target))
    const missing = docs.filter(
      (page) =>
        !['docs/README.md', ...listed, ...RELEASED_LINKS].includes(page) &&
        !page.startsWith('docs/decisions/'),
    )

    expect(missing).toEqual([])
  })
})
