import { describe, expect, it } from 'vitest'
import { CulpritList, sharedReads } from './culprit-list.ts'
import {
  blamesFor,
  type Culprit,
  decodeCulprits,
  encodeCulprits,
  withCulprit,
  withoutCulprit,
} from './culprits.ts'

const DAY_MS = 86_400_000
const culprit = (key: string, at = 1_000): Culprit => ({ key, node: 'a', at, reason: 'threw' })

describe("the crash guard's list of incidents that may have crashed a node", () => {
  it('is encoded as JSON with format version 1, and decodes to the same entries', () => {
    const stored = '{"format":1,"culprits":[{"key":"k","node":"a","at":1000,"reason":"threw"}]}'
    expect(encodeCulprits(withCulprit([], culprit('k')))).toBe(stored)
    expect(decodeCulprits(stored)).toEqual([culprit('k')])
  })

  it.each([
    undefined,
    'null',
    '{"format":1}',
    '{"format":1,"culprits":[null,{"key":"k"}]}',
    JSON.stringify({ format: 2, culprits: [culprit('k')] }),
  ])('decodes a missing, malformed or newer-format value as an empty list: %s', (value) => {
    expect(decodeCulprits(value)).toEqual([])
  })

  it('keeps the latest incident of an execution when an earlier incident of that execution is withdrawn', () => {
    const list = withCulprit([culprit('k', 1), culprit('other', 2)], culprit('k', 2))
    expect(withoutCulprit(list, culprit('k', 1))).toEqual([culprit('other', 2), culprit('k', 2)])
    expect(withoutCulprit(list, culprit('k', 2))).toEqual([culprit('other', 2)])
  })

  it('keeps the newest 256 incidents, and truncates each reason to 200 characters', () => {
    let list: readonly Culprit[] = []
    for (let i = 0; i < 300; i++)
      list = withCulprit(list, { ...culprit(`${i}`), reason: 'x'.repeat(10_000) })
    expect([list.length, list[0]?.key, list[0]?.reason.length]).toEqual([256, '44', 200])
  })

  it('forgets an incident after a day', () => {
    const list = [culprit('k', 0)]
    expect(blamesFor(list, 'b', DAY_MS - 1).get('k')).toEqual({ reason: 'threw', at: 0 })
    expect(blamesFor(list, 'b', DAY_MS).size).toBe(0)
    expect(blamesFor(list, 'b', -DAY_MS).size).toBe(0)
    expect(withCulprit(list, culprit('new', DAY_MS))).toEqual([culprit('new', DAY_MS)])
  })

  it('yields no blame on the node that recorded the incident', () => {
    expect(blamesFor([culprit('k')], 'a', 1_000).size).toBe(0)
  })

  it('loses no update when incidents are added and withdrawn concurrently', async () => {
    let record = { version: 0, value: '', ageMs: 0 }
    const list = new CulpritList({
      read: async () => (record.version === 0 ? undefined : record),
      async swap(_, version, value) {
        if (version !== record.version) return false
        record = { version: version + 1, value, ageMs: 0 }
        return true
      },
    })
    await Promise.all(['a', 'b', 'c'].map((key) => list.add(culprit(key))))
    await Promise.all([list.withdraw(culprit('b')), list.add(culprit('d'))])
    expect((await list.read()).map(({ key }) => key).sort()).toEqual(['a', 'c', 'd'])
  })
})

describe('sharedReads', () => {
  it('serves all callers that arrive during a pending read with one additional read', async () => {
    const pending: ((value: string | Promise<string>) => void)[] = []
    const read = sharedReads(() => new Promise<string>((resolve) => pending.push(resolve)))
    const early = Promise.allSettled([read(), read()])
    await expect.poll(() => pending.length).toBe(1)
    const late = Promise.all(Array.from({ length: 5_000 }, read))
    pending[0]!(Promise.reject(new Error('away')))
    expect((await early).map(({ status }) => status)).toEqual(['rejected', 'rejected'])
    await expect.poll(() => pending.length).toBe(2)
    pending[1]!('second')
    expect(new Set(await late)).toEqual(new Set(['second']))
    expect(pending).toHaveLength(2)
  })
})
