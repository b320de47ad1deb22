import { nodeKey } from '@troupe/cluster/spi'
import { describe, expect, it } from 'vitest'
import { UNREPORTED_MS_MAX, UseReports } from './use-reports.ts'

const B = { address: 'b:1', uid: 'b' }
const C = { address: 'c:1', uid: 'c' }
const isIdle = (): boolean => false

describe('UseReports', () => {
  it('queues each key once for a busy member, and sends the others their reports meanwhile', () => {
    const reports = new UseReports(0)
    reports.addRecipient(B, [])
    reports.addRecipient(C, ['old'])
    for (const name of ['tea', 'gone', 'tea']) reports.keyUsed(name)
    reports.keyDropped('gone')

    expect(reports.takePages((node) => node === nodeKey(C))).toEqual([[B, ['tea']]])
    reports.keyUsed('tea')
    expect(reports.takePages(isIdle)).toEqual([
      [B, ['tea']],
      [C, ['old', 'tea']],
    ])
    expect(reports.takePages(isIdle)).toEqual([])
  })

  it('splits many keys into pages, and loses none', () => {
    const names = Array.from({ length: 5_000 }, (_, i) => `session-${i}`)
    const reports = new UseReports(0)
    reports.addRecipient(B, names)
    const pages = [1, 2, 3].flatMap(() => reports.takePages(isIdle).map(([, page]) => page))

    expect(pages).toHaveLength(3)
    expect(pages.flat()).toEqual(names)
  })

  it('trusts the reports of a removed member only if it had the feature and the same settings, and was recently reachable', () => {
    const hasReported = (prepare: (reports: UseReports) => void, now: number = 10_000): boolean => {
      const reports = new UseReports(0)
      prepare(reports)
      return reports.memberRemoved(nodeKey(B), now)
    }
    const add = (reports: UseReports): void => reports.addRecipient(B, [])

    expect(hasReported(add)).toBe(true)
    expect(hasReported(() => {})).toBe(false)
    expect(hasReported((each) => [add(each), each.silentMembers.add(nodeKey(B))])).toBe(false)
    expect(hasReported(add, UNREPORTED_MS_MAX)).toBe(false)
    expect(hasReported((each) => [add(each), each.allReachable(595_000)], 600_000)).toBe(true)
  })
})
