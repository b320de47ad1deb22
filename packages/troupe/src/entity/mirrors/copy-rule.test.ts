import { describe, expect, it } from 'vitest'
import { versionAfterRead } from './copy-rule.ts'

const at = (era: number, generation: number, revision: number) => ({ era, generation, revision })
const ABSENT = { generation: 0, revision: 0 }

describe('versionAfterRead', () => {
  it("gives a record its own generation and revision, in the map's era", () => {
    const record = { generation: 2, revision: 5 }

    expect(versionAfterRead(record, undefined, undefined)).toEqual(at(0, 2, 5))
    expect(versionAfterRead(record, at(3, 1, 9), at(3, 2, 5))).toEqual(at(3, 2, 5))
  })

  it('ignores a read that a later entry has overtaken', () => {
    const record = { generation: 0, revision: 5 }

    expect(versionAfterRead(record, at(0, 0, 4), at(0, 0, 6))).toBeUndefined()
    expect(versionAfterRead(record, undefined, at(0, 1, 1))).toBeUndefined()
  })

  it('begins a new era if the map was ahead of the store before the read', () => {
    const ahead = at(1, 4, 9)

    expect(versionAfterRead({ generation: 4, revision: 8 }, ahead, ahead)).toEqual(at(2, 4, 8))
    expect(versionAfterRead({ generation: 3, revision: 50 }, ahead, ahead)).toEqual(at(2, 3, 50))
  })

  it('lets an absent record end only the generation that was known before the read', () => {
    expect(versionAfterRead(ABSENT, at(0, 2, 7), at(0, 3, 1))).toEqual(
      at(0, 2, Number.MAX_SAFE_INTEGER),
    )
    expect(versionAfterRead(ABSENT, undefined, at(0, 3, 1))).toBeUndefined()
  })
})
