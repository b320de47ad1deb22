import type { Dice } from '../../record/machines.test-support.ts'

const ODD_NAMES = [
  'post',
  'count',
  'log',
  'secret',
  'hidden',
  'audit',
  '__proto__',
  'constructor',
  'toString',
  'then',
  '',
  '\0writes',
  '\0end of audit',
  '\0end of log',
  '\uD800',
  'x'.repeat(300),
]
const ODD_FIELDS: readonly unknown[] = [
  ...ODD_NAMES,
  undefined,
  null,
  true,
  0,
  1,
  -1,
  0.5,
  2 ** 53,
  2 ** 53 - 1,
  [],
  ['post'],
  {},
  { toString: 1 },
  '{"id":"root"}',
  'null',
]
const ODD_VALUES = [
  '',
  '[]',
  '["hi"]',
  '[1,2]',
  'null',
  '{"length":1}',
  '[{"__proto__":{"a":1}}]',
  '[{"$":"x"}]',
  '[1e999]',
  '["\\ud800"]',
  '[\n]',
  '['.repeat(5_000) + ']'.repeat(5_000),
]

/** A frame for the entity type `room`. It is valid, or has had fields or characters changed, or is noise. */
export function fuzzedFrame(dice: Dice, now: number): string {
  const target = { ref: dice.below(8), type: 'room', id: dice.pick(['r', 's']) }
  const call = {
    t: 'call',
    ...target,
    callId: `${dice.below(200)}`.padStart(16, '0'),
    timeout: 1_000,
    deadline: now + 1_000,
  }
  const [valid, args] = dice.pick<readonly [object, string]>([
    [{ ...call, name: 'post' }, '["hi"]'],
    [{ ...call, name: 'count', key: 'k', isRetry: true }, '[]'],
    [{ t: 'watch', ...target, name: 'count' }, '[]'],
    [{ t: 'follow', ...target, name: 'log', last: 2 }, ''],
    [{ t: 'page', ...target, name: 'log', after: 0 }, ''],
    [
      {
        t: dice.pick(['more', 'more', 'close', 'close', 'ping', 'hello']),
        ref: target.ref,
        version: 1,
      },
      '',
    ],
  ])
  const head: Record<string, unknown> = { ...valid }
  if (dice.oneIn(3)) head['name'] = dice.pick(ODD_NAMES)
  while (dice.oneIn(4))
    head[dice.pick([...Object.keys(head), 'as', 'era', 'before', 'user'])] = dice.pick(ODD_FIELDS)
  const frame = `${JSON.stringify(head)}\n${dice.oneIn(4) ? dice.pick(ODD_VALUES) : args}`
  if (!dice.oneIn(10)) return frame
  const at = dice.below(frame.length)
  const noise = String.fromCodePoint(
    ...Array.from({ length: dice.below(4) }, () => dice.below(dice.pick([128, 65_536]))),
  )
  return dice.pick([
    frame.slice(0, at),
    frame.slice(0, at) + noise + frame.slice(at + 1),
    noise,
    dice.pick(ODD_VALUES),
    ' '.repeat(33_000) + frame,
  ])
}
