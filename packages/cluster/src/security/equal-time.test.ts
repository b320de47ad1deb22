import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest'
import { REQUIRED_FEATURES } from '../links/protocol.ts'
import { AcceptorHandshake, DiallerHandshake, type Identity } from './handshake.ts'
import { FrameVerifier, FrameSealer } from './secure-frames.ts'

/**
 * Who guesses a secret must not learn from the time of a refusal how near the guess was. A clock would
 * say so on a quiet machine only; here the steps are counted that take time.
 */
const steps: string[] = []

beforeAll(() => {
  const { createHmac, timingSafeEqual } = crypto
  vi.spyOn(crypto, 'createHmac').mockImplementation((algorithm, key) => {
    steps.push(`hmac ${algorithm}`)
    return createHmac(algorithm, key)
  })
  vi.spyOn(crypto, 'timingSafeEqual').mockImplementation((a, b) => {
    steps.push(`compare ${a.byteLength} with ${b.byteLength}`)
    return timingSafeEqual(a, b)
  })
  syncBuiltinESMExports()
})
afterAll(() => {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
})
beforeEach(() => {
  steps.length = 0
})

const text = (value: string): Uint8Array => new TextEncoder().encode(value)
const nonce = (fill: number): Uint8Array => new Uint8Array(32).fill(fill)
const CURRENT = text('the current secret')
const NEXT = text('the secret of tomorrow')
const A = { address: 'a:1', uid: 'uid-a' }
const B = { address: 'b:1', uid: 'uid-b' }

function identity(self: Identity['self'], secrets: readonly Uint8Array[]): Identity {
  return { cluster: 'bank', self, secrets, features: REQUIRED_FEATURES, toleratesUnsealed: false }
}

/** What an acceptor with two secrets says to a proof that `change` has made of one of `secret`, and what it does for it. */
function answerTo(
  change: (proof: Uint8Array) => Uint8Array,
  secret = CURRENT,
): { readonly result: unknown; readonly done: readonly string[] } {
  const dialling = new DiallerHandshake(identity(A, [secret]), B.address, 'control', nonce(1))
  const accepting = new AcceptorHandshake(identity(B, [CURRENT, NEXT]), nonce(2))
  const challenge = accepting.receive(dialling.start())
  if (challenge.type !== 'Send') throw new Error('it answers')
  const opened = dialling.receive(challenge.frame)
  if (opened.type !== 'Opened') throw new Error('it knows the secret')
  steps.length = 0
  // A tag and a length, then the proof.
  const frame = Uint8Array.of(...opened.frame.subarray(0, 2), ...change(opened.frame.slice(2)))
  return { result: accepting.receive(frame), done: [...steps] }
}

function flipped(bytes: Uint8Array, at: number): Uint8Array {
  return bytes.with(at, (bytes.at(at) ?? 0) ^ 1)
}

/** For each secret one MAC and one comparison, whatever came out of those before. */
const ALL_STEPS = ['hmac sha256', 'compare 32 with 32', 'hmac sha256', 'compare 32 with 32']

describe('constant-time verification of a handshake proof', () => {
  it.each([
    ['wrong in its first byte', (proof: Uint8Array) => flipped(proof, 0)],
    ['wrong in its last byte', (proof: Uint8Array) => flipped(proof, 31)],
    ['all zeros', () => new Uint8Array(32)],
  ])(
    'takes the same HMAC and comparison steps, and gives the same error, for every invalid proof: %s',
    (_, change) => {
      expect(answerTo(change)).toEqual({
        result: {
          type: 'Refused',
          code: 4004,
          reason: 'authentication failed: the connecting node has a different cluster secret',
        },
        done: ALL_STEPS,
      })
    },
  )

  it.each([
    ['the current secret', CURRENT],
    ['the next secret', NEXT],
  ])(
    'takes the same HMAC and comparison steps whichever of two configured secrets a valid proof uses: %s',
    (_, secret) => {
      const { result, done } = answerTo((proof) => proof, secret)

      expect(result).toMatchObject({ type: 'Accepted' })
      expect(done).toEqual(ALL_STEPS)
    },
  )
})

describe('constant-time verification in DiallerHandshake', () => {
  it.each([
    ['it has both secrets', [CURRENT, NEXT]],
    ['it has one of the two secrets', [text('a guess'), NEXT]],
    ['it has neither secret', [text('a guess'), text('another')]],
  ])(
    'takes the same HMAC and comparison steps whichever secrets the accepting node has: %s',
    (_, secrets) => {
      const dialling = new DiallerHandshake(
        identity(A, [CURRENT, NEXT]),
        B.address,
        'control',
        nonce(1),
      )
      const challenge = new AcceptorHandshake(identity(B, secrets), nonce(2)).receive(
        dialling.start(),
      )
      if (challenge.type !== 'Send') throw new Error('it answers')
      steps.length = 0

      dialling.receive(challenge.frame)

      const each = ['hmac sha256', 'compare 32 with 32', 'compare 32 with 32']
      expect(steps.slice(0, 6)).toEqual([...each, ...each])
    },
  )
})

describe('constant-time verification of a sealed frame', () => {
  it.each([
    ['in its first byte', 0],
    ['in the first byte of its MAC', -16],
    ['in its last byte', -1],
  ])(
    'rejects a frame after one HMAC and one full comparison, wherever the frame was modified: %s',
    (_, at) => {
      const frame = new FrameSealer(nonce(1)).seal(text('a frame'))
      const opener = new FrameVerifier(nonce(1))
      steps.length = 0

      expect(opener.verify(flipped(frame, at < 0 ? frame.length + at : at))).toBeUndefined()

      expect(steps).toEqual(['hmac sha256', 'compare 16 with 16'])
    },
  )
})
