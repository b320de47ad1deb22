import { describe, expect, it } from 'vitest'
import { encode } from '../../values.ts'
import { summaryOf } from './changes.ts'
import { shown } from './text.ts'
import { Timeline } from './timeline.ts'

const NOTHING = {
  isDeleted: false,
  rows: undefined,
  reminders: undefined,
  ownReminder: undefined,
  tasks: undefined,
  sends: undefined,
  sendIds: undefined,
}

function begin(timeline: Timeline, run: string, id: string, more: object = {}) {
  const what = { kind: 'call', name: run, args: '[]', work: run, link: '' } as const
  timeline.add({ run, at: 0, node: 'a', type: 't', id, ...what, ...more })
}

function changes(before: unknown, after: unknown) {
  const timeline = new Timeline()
  begin(timeline, 'r', '1')
  const states = { before: encode(before, 'state'), after: encode(after, 'state') }
  timeline.add({ run: 'r', ...summaryOf({ ...NOTHING, ...states }) })
  return timeline
    .select()
    .entries.map(shown)
    .flatMap((each) => [...each.changes, ...each.effects])
}

describe('state changes in the call timeline', () => {
  it.each([
    [1, 2, ['state: 1 → 2']],
    [{ a: null }, { a: { b: 1 } }, ['state.a: null → { b: 1 }']],
    [
      { a: 1, 'b c': 2 },
      { 'b c': 3, d: undefined },
      ['state.a: 1 removed', 'state["b c"]: 2 → 3', 'state.d: undefined'],
    ],
    [[1, 2, 3], [2, 3], ['state[0]: 1 removed']],
    [[1, 3], [1, 2, 3], ['state[1]: 2']],
    [[{ n: 1 }, { n: 2 }], [{ n: 1 }, { n: 5 }], ['state[1].n: 2 → 5']],
    [new Map([['a', 1n]]), new Map([['a', 2n]]), ['state.get("a"): 1n → 2n']],
    [new Set([1]), new Set([1, 2]), ['state.has(2): true']],
    [{ at: new Date(0), n: 1 }, { at: new Date(0), n: 2 }, ['state.n: 1 → 2']],
    [{}, new Map(), ['state: {} → Map(0) {}']],
    [
      { $type: 'Map', value: 1 },
      { $type: 'Map', value: 2 },
      ["state: { '$type': 'Map', value: 1 } → { '$type': 'Map', value: 2 }"],
    ],
  ])(
    'are listed by property path when the state changes from %o to %o',
    (before, after, expected) => expect(changes(before, after)).toEqual(expected),
  )

  it('are cut off after 20 lines, with a note that more values changed', () => {
    const lines = changes(
      [],
      Array.from({ length: 5_000 }, (_, i) => i),
    )
    expect(lines).toHaveLength(21)
    expect(lines.at(-1)).toBe('more than 20 values changed')
  })
})

describe('Timeline', () => {
  const names = (timeline: Timeline, selection: object) =>
    timeline.select(selection).entries.map(({ name }) => name)

  it('selects the whole causal chain of an entry, even if an effect was recorded before the link to its cause', () => {
    const timeline = new Timeline()
    timeline.note(0, 'a', 'earlier')
    begin(timeline, 'root', '1')
    begin(timeline, 'other', '1')
    begin(timeline, 'child', '2', { link: 'x' })
    timeline.add({ run: 'root', starts: ['x'] })
    timeline.note(0, 'a', 'killed')
    begin(timeline, 'retry', '1', { work: 'root' })
    begin(timeline, 'grandchild', '3', { link: 'child' })
    const flow = ['root', 'child', 'killed', 'retry', 'grandchild']
    for (const rootOf of [2, 4, 6, 7])
      expect(names(timeline, { rootOf, withEffects: true })).toEqual(flow)
    expect(names(timeline, { rootOf: 99, withEffects: true })).toEqual([])
  })

  it("retains a running task's entry and an idle entity's entry when a busy entity overflows the timeline", () => {
    const timeline = new Timeline()
    begin(timeline, 'quiet', '1')
    begin(timeline, 'task', '2')
    for (let i = 0; i < 5_000; i++) {
      begin(timeline, `r${i}`, '2')
      timeline.add({ run: `r${i}`, status: 'done' })
    }
    const kept = names(timeline, {})
    expect(kept.slice(0, 2)).toEqual(['quiet', 'task'])
    expect(kept.length).toBeLessThanOrEqual(1_001)
    expect(kept.length + timeline.dropped).toBe(5_002)
  })

  it('retains less than 32 MiB of call arguments from 20,000 large entries', () => {
    const timeline = new Timeline()
    const args = JSON.stringify(['x'.repeat(2_000)])
    for (let i = 0; i < 20_000; i++) begin(timeline, `r${i}`, `${i}`, { args })
    const { count, entries } = timeline.select({ last: 1 })
    expect(count * 2 * args.length).toBeLessThan(32 * 1024 * 1024)
    expect([count + timeline.dropped, entries[0]?.name]).toEqual([20_000, 'r19999'])
  })
})
