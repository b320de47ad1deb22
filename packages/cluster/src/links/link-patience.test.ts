import { describe, expect, it } from 'vitest'
import { LinkPatience } from './link-patience.ts'

describe('LinkPatience', () => {
  it('throws after 5,000 consecutive undecodable messages', () => {
    const patience = new LinkPatience()
    for (let i = 1; i < 5_000; i++) patience.undecodable()

    expect(() => patience.undecodable()).toThrow(/5000 messages in a row/)
  })

  it('resets its count of undecodable messages whenever a message is decoded', () => {
    const patience = new LinkPatience()

    for (let i = 0; i < 20_000; i++) {
      patience.undecodable()
      if (i % 4_000 === 0) patience.decoded()
    }
  })
})
