import { describe, expect, it } from 'vitest'
import { Quarantine } from './quarantine.ts'

const node = (uid: string) => ({ address: 'a:1', uid })

describe('Quarantine', () => {
  it("does not change a node's isHarmful flag when the node is quarantined a second time", () => {
    const quarantine = new Quarantine()

    expect(quarantine.add(node('first'), false)).toBe(true)
    expect(quarantine.add(node('first'), true)).toBe(false)

    expect(quarantine.has(node('first'))).toBe(true)
    expect(quarantine.mustNotifyOfRemoval(node('first'))).toBe(false)
    expect(quarantine.mustNotifyOfRemoval(node('other'))).toBe(false)
  })

  it('keeps only the 10,000 most recently added nodes', () => {
    const quarantine = new Quarantine()

    for (let i = 0; i <= 10_000; i++) quarantine.add(node(`${i}`), true)

    expect(quarantine.has(node('0'))).toBe(false)
    expect(quarantine.has(node('1'))).toBe(true)
    expect(quarantine.has(node('10000'))).toBe(true)
  })
})
