import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { root } from '../repo/repository.ts'
import { exportsOf, importsIn, linesOf, manualOf, namesIn } from './documented-names.ts'

const exported = exportsOf(root)
const manual = manualOf(root)
// Inline code does not say which words are exports, so only a list can show that one has gone.
const listed = readFileSync(join(import.meta.dirname, 'documented-names.txt'), 'utf8')
  .trim()
  .split('\n')

function isExported(entry: string, name: string, isType: boolean): boolean {
  const kind = exported.get(entry)?.get(name)
  return isType ? kind !== undefined : kind === 'value'
}

describe('a name that the manual shows as code', () => {
  it('is exported by the entry point from which the manual imports it', () => {
    const imports = [...manual].flatMap(([page, text]) =>
      importsIn(text).map((each) => ({ page, ...each })),
    )

    expect(imports.length).toBeGreaterThan(300)
    expect(imports.filter(({ entry, name, isType }) => !isExported(entry, name, isType))).toEqual(
      [],
    )
  })

  it('is still exported by each entry point that documented-names.txt lists for it', () => {
    const gone = listed.filter((line) => {
      const [entry = '', name = '', kind] = line.split(' ')
      return !isExported(entry, name, kind === 'type')
    })

    expect(
      gone,
      'Export these again, or delete their lines and add a step to docs/upgrading.md',
    ).toEqual([])
  })

  it('is listed in documented-names.txt if it is an export', () => {
    const shown = linesOf(exported, new Set([...manual.values()].flatMap(namesIn)))

    expect(shown).toEqual(
      expect.arrayContaining(['troupe defineApp value', 'troupe/actor ActorRef type']),
    )
    expect(
      shown.filter((line) => !listed.includes(line)),
      'Add these lines to test/compat/documented-names.txt',
    ).toEqual([])
  })
})

it('namesIn finds names in scripts and inline code, but not members, prose or shell commands', () => {
  const page =
    'Call `refOf(node).tell` first.\n\n```sh\nnpm start\n```\n\n```ts fragment\nrun(...all)\n```\n'

  expect(namesIn(page)).toEqual(['refOf', 'node', 'run', 'all'])
})

it('importsIn gives the exported name of a renamed import, and marks types', () => {
  expect(importsIn("import {\n  actor as define,\n  type App,\n} from 'troupe'")).toEqual([
    { entry: 'troupe', name: 'actor', isType: false },
    { entry: 'troupe', name: 'App', isType: true },
  ])
})
