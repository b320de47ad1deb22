import { expect, it } from 'vitest'
import type { CopyInfo } from '../wire/copy-info.ts'
import { RightsInheritance } from './rights-inheritance.ts'

/** `peers`: one letter for each. */
function copyOf(writer: string, peers: string): CopyInfo {
  const ids = peers.split('')
  return { writer, survivors: [], active: [], peers: ids, departed: ids, isClosed: true }
}

function successionOf(own: CopyInfo, ...announced: CopyInfo[]): RightsInheritance {
  const succession = Object.assign(new RightsInheritance(), {
    predecessorCopy: own,
    isHeaderReplaced: true,
  })
  for (const copy of announced) succession.peerRestoredCopy(copy)
  return succession
}

it.each([
  ['', {}, true],
  ['', { a: '' }, false],
  ['b', {}, false],
  ['b', { b: 'a' }, true],
  ['b', { b: '' }, false],
  ['bc', { b: 'ac' }, false],
  ['bc', { b: 'ac', c: 'ab' }, true],
  ['b', { b: 'ac' }, false],
  ['b', { b: 'ac', c: 'b' }, false],
  ['b', { b: 'ac', c: 'ab' }, true],
])(
  'RightsInheritance lets a restarted node reclaim its bounded counter rights only if all peers\' stores list it (peers "%s", stores %j: %s)',
  (peers, others, inherits) => {
    const announced = Object.entries<string>(others).map(([writer, ids]) => copyOf(writer, ids))

    expect(successionOf(copyOf('a', peers), ...announced).replicaToInheritFrom).toBe(
      inherits ? 'a' : undefined,
    )
  },
)

const crashed = { ...copyOf('a', ''), isClosed: undefined }
const ofEarlierRelease = { writer: 'a', survivors: [], departed: [], active: [] }

it.each<[string, Partial<RightsInheritance>, string | undefined]>([
  ['after a crash', { predecessorCopy: crashed }, undefined],
  ['after a kill by the launcher', { predecessorCopy: crashed, wasPredecessorKilled: true }, 'a'],
  [
    'with a store from an earlier release',
    { predecessorCopy: ofEarlierRelease, wasPredecessorKilled: true },
    undefined,
  ],
  ['while the store has the old header', { isHeaderReplaced: false }, undefined],
])(
  'RightsInheritance reclaims bounded counter rights only once the old process has surely ended and its header is overwritten (%s, %j: %s)',
  (_, state, expected) => {
    expect(Object.assign(successionOf(copyOf('a', '')), state).replicaToInheritFrom).toBe(expected)
  },
)

it("RightsInheritance does not let a restarted node reclaim its bounded counter rights if a peer has begun to prune the node's old process", () => {
  const peer = { ...copyOf('b', 'a'), departed: [] }

  expect(successionOf(copyOf('a', 'b'), peer).replicaToInheritFrom).toBeUndefined()
})
