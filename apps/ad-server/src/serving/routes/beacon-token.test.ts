import { createHmac } from 'node:crypto'
import { expect, it } from 'vitest'
import { BeaconTokens, describeAd, hmacSha256, TOKEN_TTL_MS } from './beacon-token.ts'

const tokens = new BeaconTokens('secret')
const target = (creativeId: string) => ({
  creativeId,
  campaignId: 'a|c',
  landingUrl: 'https://c.example/ü',
})
const [a, b, other] = [
  describeAd(target('a')),
  describeAd(target('b')),
  describeAd(target('other')),
]
const { impression, click } = tokens.sign('lease~1.7', a.digest + b.digest, 0)

it('BeaconTokens.verify returns a different request id for each ad of a response', () => {
  expect(tokens.verify('impression', impression + a.digest, 0)).toEqual({
    requestId: 'lease~1.7.0',
    isExpired: false,
  })
  expect(tokens.verify('click', click + b.payload, TOKEN_TTL_MS + 1)).toEqual({
    requestId: 'lease~1.7.1',
    isExpired: true,
    target: target('b'),
  })
})

it('BeaconTokens.verify rejects a token for another event type or ad, or one signed with another secret', () => {
  expect(tokens.verify('click', impression + a.payload, 0)).toBeUndefined()
  expect(tokens.verify('click', click + other.payload, 0)).toBeUndefined()
  expect(tokens.verify('impression', impression + a.digest.slice(0, 5), 0)).toBeUndefined()
  expect(new BeaconTokens('another').verify('click', click + a.payload, 0)).toBeUndefined()
})

it('BeaconTokens.verify rejects a token in which any one character is changed', () => {
  for (const [event, token] of [
    ['click', click + a.payload],
    ['impression', impression + b.digest],
  ] as const)
    for (let i = 0; i < token.length; i++)
      expect(
        tokens.verify(
          event,
          token.slice(0, i) + (token[i] === '1' ? '2' : '1') + token.slice(i + 1),
          0,
        ),
      ).toBeUndefined()
})

it("hmacSha256 returns the same digest as Node's HMAC-SHA256", () => {
  const key = '0123456789abcdef'.repeat(4)
  const mac = hmacSha256(key)
  for (let text = ''; text.length < 300; text += String.fromCharCode(text.length))
    expect(mac(text)).toBe(createHmac('sha256', key).update(text).digest('base64url'))
})
