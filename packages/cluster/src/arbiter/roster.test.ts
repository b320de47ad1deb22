import { expect, it } from 'vitest'
import { withNode } from './roster.ts'

it.each([
  { heldSlots: [], slot: 'node-2', vacant: ['node-1'] },
  { heldSlots: ['node-2'], slot: 'node-1', vacant: ['node-2'] },
  { heldSlots: ['node-1', 'node-2'], slot: 'node-3', vacant: ['node-2', 'node-1'] },
])(
  'withNode takes the slot $slot if the processes of $heldSlots still exist',
  ({ heldSlots, slot, vacant }) => {
    const empty = { version: 1, founder: 'a', nodes: [], vacant: ['node-2', 'node-1'] }
    const node = { address: 'b:1', uid: 'b' }

    const roster = withNode(empty, node, 4_000, { newSlot: 'node-2', heldSlots })

    expect(roster).toMatchObject({ nodes: [{ slot }], vacant })
  },
)
