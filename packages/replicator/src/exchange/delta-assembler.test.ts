import { expect, it } from 'vitest'
import { DeltaAssembler } from './dissemination.ts'

it('DeltaAssembler reassembles a split message, and returns undefined if a piece is missing or the size limit is exceeded', () => {
  const pieces = new DeltaAssembler(4)
  const put = (number: number, came: number, of: number): Uint8Array | undefined => {
    for (let i = 0; i < came; i++) pieces.addPiece('a', number, Uint8Array.of(1, 2))
    return pieces.assemble('a', number, of, Uint8Array.of(3))
  }

  expect(put(1, 2, 2)).toEqual(Uint8Array.of(1, 2, 1, 2, 3))
  expect(put(2, 1, 2)).toBeUndefined()
  expect(put(3, 3, 3)).toBeUndefined()
})
