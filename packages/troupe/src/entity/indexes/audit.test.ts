import { describe, expect, it } from 'vitest'
import { Audit, type Peer, type Progress } from './audit.ts'

const IDS = ['a', 'b', 'c', 'd']

function member(upNumber: number, status: Peer['status'] = 'Up'): Peer {
  return { node: { uid: `n${upNumber}` }, status, upNumber }
}

/** Drives the audit of one node, with pages of one id. Nodes share their record through `store`. */
function nodeOf(upNumber: number, code: string, store: { text?: string } = {}) {
  const audit = new Audit(`n${upNumber}`, code)
  let now = 0
  let uids = new Set<string>()
  return {
    audit,
    see(members: (number | Peer)[], changed: Peer[] = []) {
      const peers = members.map((each) => (typeof each === 'number' ? member(each) : each))
      uids = new Set(peers.map(({ node }) => node.uid))
      audit.membersChanged(peers, changed, now)
      return this
    },
    /** Waits until a turn is due, and returns the ids that it checks. */
    turn({ others = [] as number[], pages = Infinity, failing = '' } = {}): string {
      if (audit.dueAt === Infinity) return ''
      now = Math.max(now, audit.dueAt)
      const alike = uids.difference(new Set(others.map((each) => `n${each}`)))
      if (!audit.elect(uids, now) || !audit.begin(alike, store.text, now)) return ''
      let checked = ''
      for (let after; checked.length < pages && (after = audit.position(now)) !== undefined;) {
        const page = IDS.slice(IDS.indexOf(after) + 1).slice(0, 1)
        checked += page.join('')
        audit.scanned(page, page.includes(failing), now)
      }
      store.text = audit.record
      audit.saved()
      return checked
    },
  }
}

describe('Audit', () => {
  it('checks each entity once, and then rests', () => {
    const node = nodeOf(1, 'v1').see([1, 2])
    expect([node.turn(), node.audit.dueAt]).toEqual(['abcd', Infinity])
  })

  it('runs only on the oldest host that is Up', () => {
    const node = nodeOf(2, 'v1')
    expect(node.see([1, 2]).turn()).toBe('')
    expect(node.see([member(1, 'Leaving'), 2]).turn()).toBe('abcd')
    node.see([1, 2])
    expect(node.audit.elect(new Set(['n2']), node.audit.dueAt)).toBe(true)
  })

  it('waits until the members have settled, but not without limit', () => {
    const audit = new Audit('n1', 'v1')
    audit.membersChanged([member(1)], [], 0)
    expect(audit.elect(new Set(['n1']), 2_000)).toBe(false)
    for (let now = 0; now < 60_000; now += 1_000) audit.membersChanged([member(1)], [], now)
    expect(audit.dueAt).toBe(30_000)
  })

  it('checks nothing when nodes with the same code join, leave and take over', () => {
    const store = {}
    const first = nodeOf(1, 'v1', store)
    first.see([1, 2]).turn()
    expect(first.see([1, 2, 3, 4]).turn()).toBe('')
    expect(first.see([1, member(2, 'Down'), 3, 4]).turn({ others: [2] })).toBe('')
    expect(
      nodeOf(3, 'v1', store)
        .see([3, 5], [member(4, 'Removed')])
        .turn(),
    ).toBe('')
  })

  it('resumes on another node with the same code, and ends at the last id', () => {
    const store = {}
    expect(nodeOf(1, 'v1', store).see([1, 2]).turn({ pages: 2 })).toBe('ab')
    expect(nodeOf(2, 'v1', store).see([2]).turn()).toBe('cd')
  })

  it.each([
    ['other code', 'v2', [2]],
    ['a cluster without an earlier member', 'v1', [3]],
  ])('goes one full circle from its position after a change to %s', (_, code, members) => {
    const store = {}
    nodeOf(1, 'v1', store).see([1, 2]).turn({ pages: 2 })
    expect(nodeOf(members[0]!, code, store).see(members).turn()).toBe('cdab')
  })

  it('reaches every entity although each process ends after one page', () => {
    const store = {}
    const checked = [10, 20, 30, 40, 50].map((n) =>
      nodeOf(n, `v${n}`, store).see([n]).turn({ pages: 1 }),
    )
    expect(checked.join('')).toBe('abcda')
  })

  it('checks once while a canary runs, and once more after it has gone', () => {
    const node = nodeOf(1, 'v1')
    node.see([1]).turn()
    expect(node.see([1, 2]).turn({ others: [2] })).toBe('abcd')
    expect(node.see([1, member(2, 'Leaving')]).turn({ others: [2] })).toBe('')
    expect(node.see([1]).turn()).toBe('abcd')
  })

  it.each([
    ['was seen', [1], [member(2, 'Removed')]],
    ['has left a gap in the numbers', [1, 3], []],
    ['was only WeaklyUp', [1], [member(Number.MAX_SAFE_INTEGER, 'WeaklyUp')]],
  ])('checks again after a member that came and went between turns, and %s', (_, now, changed) => {
    const node = nodeOf(1, 'v1')
    node.see([1]).turn()
    expect(node.see(now, changed).turn()).toBe('abcd')
  })

  it('ends a turn when the members change, and stays due if the last page then completes it', () => {
    const node = nodeOf(1, 'v1')
    node.see([1]).turn({ pages: 4 })
    node.see([1, 2])
    expect(node.audit.position(Infinity)).toBeUndefined()
    node.audit.scanned([], false, 0)
    expect(node.turn({ others: [2] })).toBe('abcd')
  })

  it('passes a failing entity, and retries it after growing pauses', () => {
    const node = nodeOf(1, 'v1').see([1])
    expect([node.turn({ failing: 'b' }), node.audit.dueAt]).toEqual(['abcd', 8_000])
    expect([node.turn({ failing: 'b' }), node.audit.dueAt]).toEqual(['ab', 18_000])
    expect([node.turn(), node.audit.dueAt]).toEqual(['abcd', Infinity])
  })

  it('keeps its position in memory if the store has no record', () => {
    const store: { text?: string } = {}
    const node = nodeOf(1, 'v1', store)
    node.see([1]).turn({ pages: 3 })
    delete store.text
    expect(node.turn()).toBe('d')
  })

  it('reads format 1, and ignores a damaged record or another format', () => {
    const text =
      '{"format":1,"after":"c","laps":1,"until":"","code":"v1","members":["n1"],"upNumber":1,"isMixed":false}'
    const later = JSON.stringify({ ...(JSON.parse(text) as Progress), format: 2 })
    const checked = [text, later, '{', 'null'].map((each) =>
      nodeOf(1, 'v1', { text: each }).see([1]).turn(),
    )
    expect(checked).toEqual(['d', 'abcd', 'abcd', 'abcd'])
  })
})
