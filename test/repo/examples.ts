import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './repository.ts'

/**
 * The code blocks of README and docs as files, next to the tests so that they resolve packages as
 * the tests do. A block fenced as `ts` is a whole program or a whole test and is run; `ts fragment`
 * is a part of one and is not. The test of the npm install runs the `ts drizzle` and `ts postgres` blocks,
 * and the two files named `hosts.long.test.ts` run those tagged `fastify`, `nestjs`, `pm2` and `sentry`.
 */
export interface Example {
  /** `README-1`: the page and the number of the block in it. */
  readonly name: string
  /** The page's path from the root of the checkout. */
  readonly page: string
  readonly file: string
  readonly code: string
  /** What it says it prints: the texts after `// prints`. */
  readonly prints: readonly string[]
  /** A module starts with `// app.ts` or `// NAME-app.ts`. The page's other examples import it by that name. */
  readonly kind: 'program' | 'test' | 'module'
}

export const examplesFolder: string = join(root, 'test/.examples')

export function writeExamples(checkout: string = root, output: string = examplesFolder): Example[] {
  rmSync(output, { recursive: true, force: true })
  mkdirSync(output, { recursive: true })
  return pages(checkout).flatMap((page) => examplesOf(checkout, page, output))
}

function pages(checkout: string): string[] {
  const docs = readdirSync(join(checkout, 'docs'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => `docs/${name}`)
    .toSorted()
  const packages = readdirSync(join(checkout, 'packages')).map(
    (name) => `packages/${name}/README.md`,
  )
  return ['README.md', ...docs, ...packages.toSorted()]
}

function examplesOf(checkout: string, page: string, output: string): Example[] {
  const text = withPatchedApp(checkout, readFileSync(join(checkout, page), 'utf8'))
  return [...text.matchAll(/^```ts\n([\s\S]*?)^```$/gm)].map(([, code = ''], index) => {
    const folder = page.replace(/^docs\/|\.md$/g, '').replaceAll('/', '-')
    const name = `${folder}-${index + 1}`
    const isTest = /from 'vitest'|from '@?troupe\/testkit\/(simulation|vitest)'/.test(code)
    const [, module] = /^\/\/ ((?:\w+-)?app\.ts)/.exec(code) ?? []
    const kind = module ? 'module' : isTest ? 'test' : 'program'
    const file = join(output, folder, module ?? `${name}.ts`)
    mkdirSync(join(output, folder), { recursive: true })
    writeFileSync(file, code)
    const prints = [...code.matchAll(/\/\/ prints (.*)$/gm)].map(([, line = '']) => line)
    return { name, page, file, code, prints, kind }
  })
}

/** A page with a `diff` block continues the README's `app.ts`. Its examples import the patched module. */
function withPatchedApp(checkout: string, text: string): string {
  return text.replace(
    /^```diff\n((?:-.*\n)+)((?:\+.*\n)+)```$/m,
    (_, removed: string, added: string) => {
      const [app = ''] =
        /^```ts\n\/\/ app\.ts.*?^```$/ms.exec(readFileSync(join(checkout, 'README.md'), 'utf8')) ??
        []
      const before = removed.replace(/^-/gm, '')
      if (!app.includes(before))
        throw new Error(`the README's app.ts lacks these lines:\n${before}`)
      return app.replace(before, () => added.replace(/^\+/gm, ''))
    },
  )
}
