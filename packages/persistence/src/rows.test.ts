import { describe, expect, it } from 'vitest'
import { isKeyBefore } from './rows.ts'

describe('isKeyBefore', () => {
  it('orders keys as their UTF-8 bytes, on both sides of the surrogates', () => {
    const letters = [
      '',
      '\0',
      'a',
      'é',
      '\uD7FF',
      '\uE000',
      '\uFFFF',
      '\u{10000}',
      '\u{10001}',
      '\u{10FFFF}',
    ]
    const keys = letters.flatMap((first) => letters.map((second) => first + second))
    const isBytesBefore = (one: string, other: string) =>
      Buffer.from(one).compare(Buffer.from(other)) < 0

    for (const one of keys)
      expect(keys.filter((other) => isKeyBefore(one, other))).toEqual(
        keys.filter((other) => isBytesBefore(one, other)),
      )
  })
})
