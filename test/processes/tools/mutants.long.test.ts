import { expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'
import { program } from '../support/troupe-command.ts'

const list = (...flags: string[]) =>
  program(root, [process.execPath, 'scripts/mutants.mjs', '--list', ...flags]).ended

it('draws the same sample of mutants for the same seed, and another for another seed', async () => {
  const sample = async (seed: string) =>
    (await list('--sample', '5', '--sample-seed', seed)).output.match(/^\S.*/gm)
  const first = await sample('a')

  expect(new Set(first).size).toBe(5)
  expect(await sample('a')).toEqual(first)
  expect(await sample('b')).not.toEqual(first)
})

it('refuses an empty sample', async () => {
  expect(await list('--sample', '0')).toEqual({
    code: 2,
    output: expect.stringContaining('--sample needs a whole number'),
  })
})
