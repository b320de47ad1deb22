import { expect, it } from 'vitest'
import type { Copy } from './copy.ts'
import { Succession } from './succession.ts'

/** `peers`: one letter for each. */
function copyOf(writer: string, peers: string): Copy {
  const ids = peers.split('')
  return { writer, survivors: [], active: [], peers: ids, departed: ids, isClosed: true }
}

function successionOf(own: Copy, ...announced: Copy[]): Succession {
  const succession = Object.assign(new Succession(), { own, isHeaderReplaced: true })
  for (const copy of announced) succession.announced(copy)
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
  'Succession lets a restarted node reclaim its bounded counter rights only if all peers\' stores list it (peers "%s", stores %j: %s)',
  (peers, others, inherits) => {
    const announced = Object.entries<string>(others).map(([writer, ids]) => copyOf(writer, ids))

    expect(successionOf(copyOf('a', peers), ...announced).predecessor).toBe(
      inherits ? 'a' : undefined,
    )
  },
)

const crashed = { ...copyOf('a', ''), isClosed: undefined }
const ofEarlierRelease = { writer: 'a', survivors: [], departed: [], active: [] }

it.each<[string, Partial<Succession>, string | undefined]>([
  ['after a crash', { own: crashed }, undefined],
  ['after a kill by the launcher', { own: crashed, isPredecessorGone: true }, 'a'],
  [
    'with a store from an earlier release',
    { own: ofEarlierRelease, isPredecessorGone: true },
    undefined,
  ],
  ['while the store has the old header', { isHeaderReplaced: false }, undefined],
])(
  'Succession reclaims bounded counter rights only once the old process has surely ended and its header is overwritten (%s, %j: %s)',
  (_, state, expected) => {
    expect(Object.assign(successionOf(copyOf('a', '')), state).predecessor).toBe(expected)
  },
)

it("Succession does not let a restarted node reclaim its bounded counter rights if a peer has begun to prune the node's old process", () => {
  const peer = { ...copyOf('b', 'a'), departed: [] }

  expect(successionOf(copyOf('a', 'b'), peer).predecessor).toBeUndefined()
})
