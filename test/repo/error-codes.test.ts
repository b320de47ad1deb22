import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { root, sourcesIn } from './repository.ts'

const sections = readFileSync(join(root, 'docs/reference/errors.md'), 'utf8').split(/^## /m)
const unions = sourcesIn(['packages', 'apps']).flatMap(({ path, text }) => {
  const union = /export type \w+ErrorCode =(.*(?:\n\s+\|.*)*)/.exec(text)?.[1]
  const heading = path
    .replace(/^packages(\/troupe)?/, 'troupe')
    .replace(/\/src|\/base|\/[^/]+$/g, '')
  return union === undefined ? [] : { heading, codes: union.match(/[A-Z_]+/g) ?? [] }
})

it('docs/reference/errors.md has one section for each union type of error codes', () => {
  expect(
    sections.slice(1),
    'Give each `…ErrorCode` type one section in docs/reference/errors.md',
  ).toHaveLength(unions.length)
})

it.each(unions)(
  'docs/reference/errors.md lists exactly the error codes that $heading defines, each with a cause and an action',
  ({ heading, codes }) => {
    const section = sections.find((each) => each.startsWith(`${heading}\n`)) ?? ''
    const explained = section.match(/(?<=^\| `)[A-Z_]+(?=` \| .{16,} \| .{11,} \|$)/gm)

    expect(
      explained?.toSorted(),
      `Under "${heading}" in docs/reference/errors.md, give each code one row: the code, its cause, and what to do`,
    ).toEqual(codes.toSorted())
  },
)
