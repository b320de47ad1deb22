import { describe, expect, it } from 'vitest'
import { FrameVerifier, FrameSealer } from './secure-frames.ts'

const key = (fill: number): Uint8Array => new Uint8Array(32).fill(fill)
const FRAMES = ['', 'one', 'two', 'three'].map((text) => new TextEncoder().encode(text))

/** What a fresh receiving end makes of the frames; undefined: it refuses one. */
function opened(
  sealed: readonly Uint8Array[],
  linkKey = key(1),
): readonly (Uint8Array | undefined)[] {
  const opener = new FrameVerifier(linkKey)
  return sealed.map((frame) => opener.verify(frame))
}

describe('frames sealed with a MAC', () => {
  const sealer = new FrameSealer(key(1))
  const [nothing, one, two, three] = FRAMES.map((frame) => sealer.seal(frame)) as [
    Uint8Array,
    Uint8Array,
    Uint8Array,
    Uint8Array,
  ]

  it('are verified and decoded to their original bytes', () => {
    expect(opened([nothing, one, two, three])).toEqual(FRAMES)
  })

  it('are 16 bytes longer than their payload', () => {
    expect(one.length).toBe(3 + 16)
  })

  it.each([
    ['a repeated frame', [nothing, nothing]],
    ['a missing first frame', [one]],
    ['a skipped frame', [nothing, two]],
    ['a truncated frame', [nothing.subarray(0, 15)]],
    ['a frame without a MAC', [new Uint8Array(0)]],
  ])('are rejected if out of sequence or incomplete: %s', (_, sealed) => {
    expect(opened(sealed).at(-1)).toBeUndefined()
  })

  it('are rejected under the key of another link', () => {
    expect(opened([nothing], key(2))).toEqual([undefined])
  })

  it('are rejected if any single bit is flipped', () => {
    for (let bit = 0; bit < one.length * 8; bit++) {
      const changed = one.slice()
      changed[bit >> 3] = (changed[bit >> 3] ?? 0) ^ (1 << (bit & 7))
      expect(opened([nothing, changed])[1]).toBeUndefined()
    }
  })
})

describe('FrameSealer.verifyReceipt', () => {
  const receipt = Uint8Array.of(42)
  const sealed = new FrameVerifier(key(1)).sealReceipt(receipt)
  const sealer = new FrameSealer(key(1))

  it('accepts a delivery receipt with a valid MAC from the other end of the link, even if it arrives twice', () => {
    expect([sealer.verifyReceipt(sealed), sealer.verifyReceipt(sealed)]).toEqual([receipt, receipt])
  })

  it.each([
    ['no MAC', receipt],
    ['a MAC from another link', new FrameVerifier(key(2)).sealReceipt(receipt)],
    ['modified content', Uint8Array.from([43, ...sealed.subarray(1)])],
    ['the MAC of a frame from the dialing node', new FrameSealer(key(1)).seal(receipt)],
  ])(
    'rejects a delivery receipt without a valid MAC from the other end of the link: %s',
    (_, other) => {
      expect(sealer.verifyReceipt(other)).toBeUndefined()
    },
  )
})

describe('FrameSealer.verifyCloseReason', () => {
  const said = new FrameVerifier(key(1)).sealCloseReason('you were removed')
  const sealer = new FrameSealer(key(1))

  it("accepts a link's close reason that carries the other end's MAC after the readable text", () => {
    expect(sealer.verifyCloseReason(said, 'you were removed')).toBe(true)
    expect(said).toMatch(/^you were removed \[[0-9a-f]{32}\]$/)
  })

  it.each([
    ['no MAC', 'you were removed'],
    ['a MAC from another link', new FrameVerifier(key(2)).sealCloseReason('you were removed')],
    ['a different reason', new FrameVerifier(key(1)).sealCloseReason('you have left')],
  ])(
    "rejects a link's close reason unless it has the expected text and a valid MAC: %s",
    (_, other) => {
      expect(sealer.verifyCloseReason(other, 'you were removed')).toBe(false)
    },
  )
})
