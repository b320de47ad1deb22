import { expect, it } from 'vitest'
import { oldGenerationLimit } from './old-generation.ts'

const MB = 2 ** 20

it.each([
  ['', 4_288, 4_096],
  ['--max-old-space-size=128', 320, 128],
  ['--max-old-space-size=64 --max_old_space_size=128', 320, 128],
  ['--max-old-space-size=128 --max-semi-space-size=64', 320, 128],
  ['--max-semi-space-size=40', 4_288, 4_096],
  ['--max-old-space-size=128 --max-old-space-size-percentage=25', 448, 256],
  // A program can change NODE_OPTIONS for its children.
  ['--max-old-space-size=8192', 4_288, 4_096],
])(
  'oldGenerationLimit, given the flags "%s" and a heap limit of %i MB, returns %i MB',
  (flags, limit, old) => {
    expect(oldGenerationLimit({ flags, limitBytes: limit * MB, machineBytes: 1_024 * MB })).toBe(
      old * MB,
    )
  },
)
