import { expect, it } from 'vitest'
import { Pieces } from './dissemination.ts'

it('what was cut up is put together, unless a piece is missing or it is larger than anybody may send', () => {
  const pieces = new Pieces(4)
  const put = (number: number, came: number, of: number): Uint8Array | undefined => {
    for (let i = 0; i < came; i++) pieces.add('a', number, Uint8Array.of(1, 2))
    return pieces.end('a', number, of, Uint8Array.of(3))
  }

  expect(put(1, 2, 2)).toEqual(Uint8Array.of(1, 2, 1, 2, 3))
  expect(put(2, 1, 2)).toBeUndefined()
  expect(put(3, 3, 3)).toBeUndefined()
})
