import { describe, expect, it } from 'vitest'
import { chooseCopiesToMerge, type Knowledge, type ListedCopy } from './copy-choice.ts'

const DAY = 86_400_000
const NOW = 100 * DAY

/** A copy that was last written `ageMs` ago, after it had outlived the processes in `outlived` by those times. */
function copy(slot: string, ageMs: number, outlived: Record<string, number> = {}): ListedCopy {
  const ages = Object.entries(outlived).map(([name, ms]) => ({ name, ageMs: ms }))
  return {
    slot,
    replica: slot,
    aliveAt: NOW - ageMs,
    ages: ages.map((age) => ({ kind: 'Outlived', ...age })),
  }
}

function choose(copies: ListedCopy[], known: Partial<Knowledge> = {}) {
  const { wanted, misdated } = chooseCopiesToMerge(copies, {
    wallMs: NOW,
    ownAliveAt: undefined,
    forgottenBefore: 0,
    tombstoneMs: DAY,
    pruneAfterMs: 300,
    wasSent: () => false,
    outlivedMs: () => undefined,
    ...known,
  })
  return [wanted.map(({ copy }) => copy.slot).join(''), misdated.map(({ slot }) => slot).join('')]
}

describe('chooseCopiesToMerge', () => {
  it('wants each copy that no member has sent, newest first', () => {
    const copies = [copy('a', 30), copy('b', 10), copy('c', 20)]

    expect(choose(copies, { wasSent: ({ slot }) => slot === 'c' })).toEqual(['ba', ''])
  })

  it('leaves out a copy once the running cluster, or the process of another copy, has outlived it by pruneAfterMs', () => {
    const copies = [copy('a', 0, { b: 300, c: 299 }), copy('b', 1), copy('c', 2), copy('d', 3)]
    const outlivedMs = (writer: string) => (writer === 'd' ? 300 : 1)

    expect(choose(copies, { outlivedMs })).toEqual(['ac', ''])
  })

  it('judges a copy by the process that wrote its keys, not by one that only rewrote its header', () => {
    const copies = [copy('a', 0, { old: 300 }), { ...copy('b', 1), writer: 'old' }]

    expect(choose(copies)).toEqual(['a', ''])
  })

  it('measures the age of a copy from the newest copy, so that a long downtime leaves none out', () => {
    const copies = [copy('a', 9 * DAY), copy('b', 10 * DAY), copy('c', 10 * DAY + 1)]

    expect(choose(copies)).toEqual(['ab', ''])
  })

  it('reports a copy that is dated over tombstoneMs ahead, and does not let its date or facts exclude others', () => {
    const copies = [copy('a', -30 * DAY, { b: 300 }), copy('b', 3 * DAY)]

    expect(choose(copies)).toEqual(['b', 'a'])
  })

  it('wants all copies if they agree that the clock of this node is far behind', () => {
    const copies = [copy('a', 0), copy('b', 10)]

    expect(choose(copies, { wallMs: 0 })).toEqual(['ab', ''])
    expect(choose(copies, { wallMs: 0, ownAliveAt: NOW - 20 })).toEqual(['ab', ''])
  })

  it('reports a copy that is only too old for tombstones that were dropped by a clock far ahead', () => {
    expect(choose([copy('a', 10)], { forgottenBefore: NOW + DAY })).toEqual(['', 'a'])
  })
})
