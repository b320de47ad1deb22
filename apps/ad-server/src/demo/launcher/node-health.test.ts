import { expect, it } from 'vitest'
import { errorIn, phaseOf } from './node-health.ts'

it.each([
  ['up', false, {}, 'up'],
  ['up', true, {}, 'isolated'],
  ['starting', true, {}, 'isolated'],
  ['down', true, {}, 'down'],
  ['up', false, { isFenced: true }, 'fenced'],
  ['up', false, { isFenced: true, storeProblem: 'full' }, 'no store'],
  ['starting', false, { isFenced: true }, 'starting'],
])(
  "phaseOf derives a node's displayed phase (state: %s, isolated: %s, node's report: %j, phase: %s)",
  (state, isIsolated, report, phase) => {
    expect(phaseOf(state, { name: 'node-1', isIsolated, answer: { types: [], ...report } })).toBe(
      phase,
    )
  },
)

it.each([
  [
    '{"level":50,"msg":"actor failed","err":{"message":"a write failed: Error: No space"}}',
    'actor failed: No space',
  ],
  ['{"level":50,"msg":"store unavailable","reason":"full"}', 'store unavailable: full'],
  [JSON.stringify({ level: 60, msg: 'a\n\u001b[2Jb' }), 'a [2Jb'],
  ['{"level":40,"msg":"slow"}', undefined],
  ['{"level":50,', undefined],
  ['null', undefined],
])(
  'errorIn extracts a message only from a valid error or fatal log line (line: %s, message: %s)',
  (line, text) => {
    expect(errorIn(line)).toBe(text)
  },
)
