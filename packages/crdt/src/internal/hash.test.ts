import { expect, it } from 'vitest'
import { EntryHash } from './hash.ts'

// Nodes of different releases compare digests, so these values never change.
it.each([
  ['', -974047745, 1673456774],
  ['a', 1392264174, 1987954618],
  ['campaign/7', 755925677, 2100786378],
  ['Köln 😀', -363264132, 995082462],
])('EntryHash hashes the text %j to its recorded value', (text, high, low) => {
  expect(new EntryHash().reset().text(text).finish()).toEqual({ high, low })
})
