import type { Member, MemberStatus } from '@troupe/cluster'
import { describe, expect, it } from 'vitest'
import { KeptPlaces } from './member-view.ts'

const member = (address: string, status: MemberStatus, uid = '1'): Member => ({
  node: { address, uid },
  status,
  roles: [],
  upNumber: 1,
  isReplaced: false,
})
const replaced = (address: string): Member => ({ ...member(address, 'Down'), isReplaced: true })
const a = member('a:1', 'Up')
const successor = (status: MemberStatus): Member => member('b:1', status, '2')

function placesAfter(...views: readonly (readonly Member[])[]): KeptPlaces {
  const places = new KeptPlaces()
  for (const view of views) places.update(view, 0)
  return places
}

describe('the place of a member', () => {
  it('is kept from when another process replaces it until that one is Up', () => {
    const places = placesAfter([a, member('b:1', 'Up')])
    const keptWith = (...there: readonly Member[]): readonly string[] => {
      places.update([a, ...there], 0)
      return places.at(1_000)
    }

    expect(keptWith(replaced('b:1'))).toEqual(['b:1'])
    expect(keptWith()).toEqual(['b:1'])
    expect(keptWith(successor('Joining'))).toEqual(['b:1'])
    expect(keptWith(successor('WeaklyUp'))).toEqual(['b:1'])
    expect(keptWith(successor('Up'))).toEqual([])
    expect(keptWith()).toEqual(['b:1'])
  })

  it('is kept once when the replaced one and its successor are both there', () => {
    const before = [a, member('b:1', 'Up')]

    expect(placesAfter(before, [a, replaced('b:1'), successor('Joining')]).at(0)).toEqual(['b:1'])
    expect(placesAfter(before, [a, replaced('b:1'), successor('Up')]).at(0)).toEqual([])
  })

  it.each(['Exiting', 'Down'] as const)(
    'is given up when it is %s, and nobody replaces it',
    (end) => {
      const places = placesAfter([a, member('b:1', 'Up')], [a, member('b:1', end)])
      expect(places.at(0)).toEqual([])
      places.update([a], 0)

      expect(places.at(0)).toEqual([])
    },
  )

  it('is given up after a graceful leave whose Exiting state this node never saw', () => {
    const leaving = [a, member('b:1', 'Leaving')]

    expect(placesAfter(leaving, [a]).at(0)).toEqual([])
    expect(placesAfter(leaving, [a, replaced('b:1')], [a]).at(0)).toEqual(['b:1'])
  })

  it('is given up when the successor is downed before it was Up', () => {
    const places = placesAfter([a, member('b:1', 'Up')], [a, successor('Joining')])
    places.update([a, successor('Down')], 0)

    expect(places.at(0)).toEqual([])
  })

  it('is given up when no successor is heard of for 20 s, whatever happens to others meanwhile', () => {
    const places = placesAfter([a, member('b:1', 'Up')], [a, replaced('b:1')])
    expect(places.at(1_000_000)).toEqual(['b:1'])
    places.update([a], 1_000_000)
    places.update([a, member('c:1', 'Up')], 1_010_000)
    expect(places.at(1_019_999)).toEqual(['b:1'])

    expect(places.at(1_020_000)).toEqual([])
  })

  it('is not kept for those who never counted', () => {
    expect(placesAfter([a, successor('Joining')], [a, replaced('b:1')], [a]).at(0)).toEqual([])
  })
})
