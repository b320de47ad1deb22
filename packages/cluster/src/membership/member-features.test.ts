import { describe, expect, it } from 'vitest'
import { MemberFeatures } from './member-features.ts'

const A = { address: 'a:1', uid: '1' }
const B = { address: 'b:1', uid: '2' }
const C = { address: 'c:1', uid: '3' }
const noHandshake = (): undefined => undefined

describe('the features of all members', () => {
  it('are none unless this node is a member', () => {
    const features = new MemberFeatures(A, 0b11)
    expect(features.common).toBe(0)
    features.membersChanged([A], noHandshake)
    expect(features.common).toBe(0b11)
    features.membersChanged([B], () => 0b11)
    expect(features.common).toBe(0)
  })

  it('are none until there was a handshake with each member', () => {
    const features = new MemberFeatures(A, 0b11)
    features.membersChanged([A, B, C], (node) => (node === B ? 0b11 : undefined))
    expect([features.common, features.unknown]).toEqual([0, [C]])
    features.met(C, 0b01)
    expect([features.common, features.unknown]).toEqual([0b01, []])
  })

  it('are kept when the links forget a member', () => {
    const features = new MemberFeatures(A, 0b11)
    features.membersChanged([A, B, C], () => 0b11)
    features.membersChanged([A, B], noHandshake)
    expect(features.common).toBe(0b11)
  })

  it('do not depend on nodes that are not members, or on an earlier incarnation', () => {
    const features = new MemberFeatures(A, 0b11)
    features.membersChanged([A, B], () => 0b11)
    features.met(C, 0)
    expect(features.common).toBe(0b11)
    features.membersChanged([A, { ...B, uid: '4' }], noHandshake)
    expect(features.common).toBe(0)
  })
})
