import { describe, expect, it } from 'vitest'
import { encode } from '../wire/codec.ts'
import { exactKey } from './element-key.ts'
import { valueCodec } from './stamped.ts'

describe('exactKey', () => {
  it.each([0, 1, 1_015, 2_039, 300_000])(
    'is a mark and one character for each byte of the encoding, for elements of about %i bytes',
    (least) => {
      for (let length = least; length < least + 12; length++) {
        const element = Uint8Array.from({ length }, (_, i) => 37 * i)
        const text = Buffer.from(encode(valueCodec, element)).toString('latin1')

        expect(exactKey(element) === `\0${text}`, `${length} bytes`).toBe(true)
      }
    },
  )
})
