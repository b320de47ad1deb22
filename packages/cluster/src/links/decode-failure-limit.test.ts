import { describe, expect, it } from 'vitest'
import { DecodeFailureLimit } from './decode-failure-limit.ts'

describe('DecodeFailureLimit', () => {
  it('throws after 5,000 consecutive undecodable messages', () => {
    const failureLimit = new DecodeFailureLimit()
    for (let i = 1; i < 5_000; i++) failureLimit.onDecodeFailed()

    expect(() => failureLimit.onDecodeFailed()).toThrow(/5000 messages in a row/)
  })

  it('resets its count of undecodable messages whenever a message is decoded', () => {
    const failureLimit = new DecodeFailureLimit()

    for (let i = 0; i < 20_000; i++) {
      failureLimit.onDecodeFailed()
      if (i % 4_000 === 0) failureLimit.onDecoded()
    }
  })
})
