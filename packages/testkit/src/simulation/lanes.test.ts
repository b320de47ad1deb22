import { expect, it } from 'vitest'
import { laneTrace } from './lanes.ts'

it("laneTrace draws a column for each node, with a dot at each of the node's events and a gap while the node is down", () => {
  const lines = laneTrace(
    ['a', 'b', 'c'],
    [
      '       0.0 ms  start a',
      '       0.0 ms  start b',
      '       0.0 ms  start c',
      '      10.0 ms  partition a,b | c',
      '      11.0 ms  crash b',
      '      12.0 ms  a warn: lost b and c',
      '      13.0 ms  start b',
      "      14.0 ms  c account ← Deposit from='a'",
    ],
  )

  expect(lines).toEqual([
    'a b c',
    '●             0.0 ms  start a',
    '│ ●           0.0 ms  start b',
    '│ │ ●         0.0 ms  start c',
    '● ● ●        10.0 ms  partition a,b | c',
    '│ ● │        11.0 ms  crash b',
    '●   │        12.0 ms  a warn: lost b and c',
    '│ ● │        13.0 ms  start b',
    "│ │ ●        14.0 ms  c account ← Deposit from='a'",
  ])
})
