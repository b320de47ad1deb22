import { expect, it } from 'vitest'
import type { Logger } from '../base/logger.ts'
import { RateLimitedLog } from './log-limit.ts'

function sparingLog() {
  const time = { now: 0 }
  const lines: object[] = []
  const write = (fields: object): void => void lines.push(fields)
  const log = { warn: write, info: write } as unknown as Logger
  return { time, lines, log: new RateLimitedLog(log, { monotonicMs: () => time.now }) }
}

it('RateLimitedLog writes a log message at most ten times per minute, and then reports the number of suppressed lines', () => {
  const { time, lines, log } = sparingLog()
  const fields = { remote: '1.2.3.4:5', reason: 'no handshake' }

  for (let i = 0; i < 25; i++) log.warn(fields, 'link refused')
  expect(lines).toHaveLength(10)
  time.now = 60_000
  log.warn(fields, 'link refused')
  log.warn(fields, 'link refused')

  expect(lines).toHaveLength(12)
  expect(lines[9]).toEqual(fields)
  expect(lines[10]).toEqual({ ...fields, unwritten: 15 })
  expect(lines[11]).not.toHaveProperty('unwritten')
})

it('RateLimitedLog limits each log message separately, so that a frequent message does not suppress another', () => {
  const { lines, log } = sparingLog()

  for (let i = 0; i < 25; i++) log.warn({ i }, 'link refused')
  log.warn({ other: true }, 'message could not be decoded')

  expect(lines.at(-1)).toEqual({ other: true })
})

it('RateLimitedLog truncates a string field to 256 characters', () => {
  const { lines, log } = sparingLog()

  log.info(
    { protocol: 'x'.repeat(8_000), from: 'b:1', bytes: 7 },
    'message dropped: its service has not started on this node',
  )

  expect(lines).toEqual([{ protocol: `${'x'.repeat(256)}…`, from: 'b:1', bytes: 7 }])
})

it.each(['error', 'warn', 'info'] as const)(
  'RateLimitedLog limits the repetitions of a log message at level %s',
  (level) => {
    const lines: object[] = []
    const logger = { [level]: (fields: object) => void lines.push(fields) } as unknown as Logger
    const log = new RateLimitedLog(logger, { monotonicMs: () => 0 })
    const err = new Error('disk is full')

    for (let count = 1; count <= 25; count++) log[level]({ err, count }, 'not stored')

    expect(lines.at(-1)).toEqual({ err, count: 10 })
  },
)
