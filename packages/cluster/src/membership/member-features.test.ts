import { describe, expect, it } from 'vitest'
import { MemberFeatures } from './member-features.ts'

const A = { address: 'a:1', uid: '1' }
const B = { address: 'b:1', uid: '2' }
const C = { address: 'c:1', uid: '3' }
const noHandshake = (): undefined => undefined

describe('MemberFeatures.commonFeatures', () => {
  it('is 0 (no features) while this node is not a member', () => {
    const features = new MemberFeatures(A, 0b11)
    expect(features.commonFeatures).toBe(0)
    features.onMembersChanged([A], noHandshake)
    expect(features.commonFeatures).toBe(0b11)
    features.onMembersChanged([B], () => 0b11)
    expect(features.commonFeatures).toBe(0)
  })

  it('is 0 (no features) until a handshake with every member has completed', () => {
    const features = new MemberFeatures(A, 0b11)
    features.onMembersChanged([A, B, C], (node) => (node === B ? 0b11 : undefined))
    expect([features.commonFeatures, features.membersToDial]).toEqual([0, [C]])
    features.onHandshake(C, 0b01)
    expect([features.commonFeatures, features.membersToDial]).toEqual([0b01, []])
  })

  it("remembers a member's features when its handshake data is no longer available", () => {
    const features = new MemberFeatures(A, 0b11)
    features.onMembersChanged([A, B, C], () => 0b11)
    features.onMembersChanged([A, B], noHandshake)
    expect(features.commonFeatures).toBe(0b11)
  })

  it("ignores the features of non-members and of a member's earlier incarnation", () => {
    const features = new MemberFeatures(A, 0b11)
    features.onMembersChanged([A, B], () => 0b11)
    features.onHandshake(C, 0)
    expect(features.commonFeatures).toBe(0b11)
    features.onMembersChanged([A, { ...B, uid: '4' }], noHandshake)
    expect(features.commonFeatures).toBe(0)
  })
})
