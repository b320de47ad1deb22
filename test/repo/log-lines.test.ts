import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root, sourcesIn } from './repository.ts'

const page = readFileSync(join(root, 'docs/reference/log-messages.md'), 'utf8')
const sources = sourcesIn(['packages']).filter(({ path }) => !path.includes('.test'))
const quoted = (page.match(/^\| `[^|]+/gm) ?? []).flatMap((cell) => cell.slice(3, -2).split('`, `'))

it('docs/reference/log-messages.md explains the warnings and errors that the packages log', () => {
  const lines = sources.flatMap(({ text }) => warningsIn(text))

  expect(lines.length).toBeGreaterThan(80)
  expect(
    lines.filter((line) => !quoted.some((start) => line.startsWith(start))),
    'Add a row for each of these log lines to docs/reference/log-messages.md',
  ).toEqual([])
})

it('docs/reference/log-messages.md quotes only log phrases and reasons that exist in the source code', () => {
  const code = sources.map(({ text }) => text.replaceAll('"', "'")).join('\n')

  expect(
    quoted.filter((start) => !code.includes(`'${start}`)),
    'The source no longer logs these. Restore the phrase, since users alert on it, or remove its row from docs/reference/log-messages.md',
  ).toEqual([])
})

/** The phrase is the last argument: a string literal, or a constant of the same file. */
function warningsIn(text: string): readonly string[] {
  const calls = text.matchAll(/\b(?:warn|error|logError|logWithPath)\(\s*[{a-z]/g)
  return [...calls].flatMap(({ index }) => {
    const last = /(?:(['"])([^\n]*?)\1|([A-Z_]+)),?\s*\)$/
    const [, , literal, name] = last.exec(callAt(text, index).replace(/'\w+'/g, '')) ?? []
    return literal ?? new RegExp(`const ${name} =\\s*'(.*)'`).exec(text)?.[1] ?? []
  })
}

/** From its name to the bracket that closes it. */
function callAt(text: string, start: number): string {
  let depth = 0
  for (let at = text.indexOf('(', start); at < text.length; at++) {
    if (text[at] === '(') depth++
    if (text[at] === ')' && --depth === 0) return text.slice(start, at + 1)
  }
  return ''
}
