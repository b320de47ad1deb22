import { describe, expect, it } from 'vitest'
import { blockDetector, type Sample } from './block-detector.ts'

interface Phase {
  readonly ms: number
  /** Default 7. A list is cycled through, one token for each sample. */
  readonly token?: number | readonly number[]
  readonly state?: 'Runnable' | 'Waiting' | 'Stopped' | 'Unknown'
  /** The share of a CPU that the thread gets. */
  readonly cpu?: number
  readonly intervalMs?: number
  readonly isTurning?: boolean
  readonly isDebugged?: boolean
}

/** The verdicts, each with its time since the first sample of the phases. */
function verdicts(...phases: readonly Phase[]): string[] {
  const detect = blockDetector(200)
  const seen: string[] = []
  let [now, heartbeat, cpuMs] = [-200, 0, 0]
  detect({ now, heartbeat, token: 0, isDebugged: false })
  for (const { ms, token = 7, state = 'Runnable', cpu = 1, intervalMs = 200, ...rest } of phases) {
    const tokens = [token].flat()
    for (let i = 0; i < ms / intervalMs; i++) {
      now += intervalMs
      if (state === 'Runnable') cpuMs += cpu * intervalMs
      if (rest.isTurning) heartbeat++
      const sample: Sample = {
        now,
        heartbeat,
        token: tokens[i % tokens.length]!,
        isDebugged: rest.isDebugged ?? false,
        thread: state === 'Unknown' ? undefined : { state, cpuMs },
      }
      const verdict = detect(sample)
      if (verdict !== undefined) seen.push(`${verdict} ${now}`)
    }
  }
  return seen
}

describe('blockDetector', () => {
  it.each(['Runnable', 'Waiting', 'Unknown'] as const)(
    'reports Slow, Blocked and Stuck once each during a long block (thread state: %s)',
    (state) => {
      expect(verdicts({ ms: 60_000, state })).toEqual(['Slow 1000', 'Blocked 2000', 'Stuck 15000'])
    },
  )

  it('reports Blocked within four seconds for an execution that gets only an eighth of a CPU', () => {
    expect(verdicts({ ms: 3_000, cpu: 0.25 })).toContain('Blocked 2000')
    expect(verdicts({ ms: 4_000, cpu: 0.125 })).toContain('Blocked 3200')
  })

  it('reports Blocked when several short callbacks of one execution together stall the event loop', () => {
    expect(verdicts({ ms: 4_000, token: [7, 7, 7, 0] })).toEqual(['Slow 1200', 'Blocked 2600'])
  })

  it('reports Blocked a second time when the same execution blocks again', () => {
    const all = verdicts({ ms: 2_200 }, { ms: 200, isTurning: true }, { ms: 2_200 })
    expect(all.filter((each) => each.startsWith('Blocked'))).toHaveLength(2)
  })

  it.each<[string, ...Phase[]]>([
    [
      'code outside any execution blocks the event loop',
      { ms: 600 },
      { ms: 20_000, token: 0 },
      { ms: 200 },
    ],
    ['several short executions run back to back', { ms: 20_000, token: [1, 1, 1, 2, 2, 2] }],
    ['the event loop keeps running', { ms: 20_000, isTurning: true }],
    [
      'the process is paused',
      { ms: 400, state: 'Waiting' },
      { ms: 60_000, intervalMs: 60_000, state: 'Waiting' },
      { ms: 200, state: 'Waiting' },
    ],
    ['the thread waits for a CPU', { ms: 10_000, cpu: 0.01 }],
    ['the whole process is starved', { ms: 20_000, intervalMs: 1_000, state: 'Unknown' }],
    ['the inspector is open', { ms: 20_000, state: 'Waiting', isDebugged: true }],
    ['a native debugger has stopped the thread', { ms: 800 }, { ms: 20_000, state: 'Stopped' }],
  ])('reports nothing when %s', (_, ...phases) => {
    expect(verdicts(...phases)).toEqual([])
  })
})
