/** Loads the app of a code block of the manual, without the demonstration that follows it. */
import { writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import type { App } from 'troupe'
import { expect } from 'vitest'
import { writeExamples } from '../examples.ts'
import { root } from '../repository.ts'

// oxlint-disable-next-line typescript/no-explicit-any -- the compiler cannot see a module that is cut from a page
export type Untyped = any

export interface ManualApp {
  readonly app: App<Untyped, Untyped>
  /** The block's top-level constants and variables, by name. */
  readonly scope: Untyped
  /** Assigns one of the block's `let` variables. */
  set(name: string, value: unknown): void
}

// A folder for each test file, because `writeExamples` empties its folder while other files may run.
const folder = join(
  import.meta.dirname,
  '.examples',
  basename(expect.getState().testPath ?? '', '.ts'),
)
const examples = writeExamples(root, folder)

/** Imports the only block that contains `text`. `place` is a page or a folder, relative to `docs/`. */
export async function manualApp(place: string, text: string): Promise<ManualApp> {
  const [block, ...others] = examples.filter(
    ({ page, code }) => page.startsWith(`docs/${place}`) && code.includes(text),
  )
  if (block === undefined || others.length > 0)
    throw new Error(`docs/${place} must have exactly one block with: ${text}`)

  const [definitions = ''] = block.code.split(/^(?:it\(|const \w+ = await testApp\()/m)
  const [, testAppArguments] = /await testApp\((.*|\n[\s\S]*?\n)\)$/m.exec(block.code) ?? []
  const declared = (keyword: string) =>
    [...definitions.matchAll(new RegExp(`^(?:export )?${keyword} (\\w+)`, 'gm'))].map(
      ([, name]) => name,
    )
  const variables = declared('let')
  const getters = [...declared('(?:const|(?:async )?function)'), ...variables].map(
    (name) => `get ${name}() { return ${name} }`,
  )
  const setters = variables.map((name) => `${name}: (value) => { ${name} = value }`)
  const lines = [
    definitions,
    `export const scope = { ${getters.join(', ')} }`,
    `export const setters = { ${setters.join(', ')} }`,
    testAppArguments === undefined ? '' : `export default [${testAppArguments}][0]`,
  ]
  const file = join(dirname(block.file), `${block.name}-app.ts`)
  writeFileSync(file, lines.join('\n'))
  const loaded = await import(file)
  return {
    app: loaded.default,
    scope: loaded.scope,
    set: (name, value) => loaded.setters[name](value),
  }
}
