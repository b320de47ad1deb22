import type { Member, MemberStatus } from '@troupe/cluster'
import { describe, expect, it } from 'vitest'
import { RestartingVoters } from './member-view.ts'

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

function placesAfter(...views: readonly (readonly Member[])[]): RestartingVoters {
  const places = new RestartingVoters()
  for (const view of views) places.update(view, 0)
  return places
}

describe('RestartingVoters, which counts restarting members toward quorums', () => {
  it("keeps counting a replaced member's address until the new process at that address is Up", () => {
    const places = placesAfter([a, member('b:1', 'Up')])
    const keptWith = (...there: readonly Member[]): readonly string[] => {
      places.update([a, ...there], 0)
      return places.addressesAt(1_000)
    }

    expect(keptWith(replaced('b:1'))).toEqual(['b:1'])
    expect(keptWith()).toEqual(['b:1'])
    expect(keptWith(successor('Joining'))).toEqual(['b:1'])
    expect(keptWith(successor('WeaklyUp'))).toEqual(['b:1'])
    expect(keptWith(successor('Up'))).toEqual([])
    expect(keptWith()).toEqual(['b:1'])
  })

  it('counts an address once while it has both a replaced member and a Joining successor, and stops when the successor is Up', () => {
    const before = [a, member('b:1', 'Up')]

    expect(placesAfter(before, [a, replaced('b:1'), successor('Joining')]).addressesAt(0)).toEqual([
      'b:1',
    ])
    expect(placesAfter(before, [a, replaced('b:1'), successor('Up')]).addressesAt(0)).toEqual([])
  })

  it.each(['Exiting', 'Down'] as const)(
    'does not count the address of a member that is %s and has not been replaced by a new process',
    (end) => {
      const places = placesAfter([a, member('b:1', 'Up')], [a, member('b:1', end)])
      expect(places.addressesAt(0)).toEqual([])
      places.update([a], 0)

      expect(places.addressesAt(0)).toEqual([])
    },
  )

  it('does not count the address of a member that left gracefully, even if this node never saw the member Exiting', () => {
    const leaving = [a, member('b:1', 'Leaving')]

    expect(placesAfter(leaving, [a]).addressesAt(0)).toEqual([])
    expect(placesAfter(leaving, [a, replaced('b:1')], [a]).addressesAt(0)).toEqual(['b:1'])
  })

  it("stops counting a member's address when the new process at that address is downed before becoming Up", () => {
    const places = placesAfter([a, member('b:1', 'Up')], [a, successor('Joining')])
    places.update([a, successor('Down')], 0)

    expect(places.addressesAt(0)).toEqual([])
  })

  it("stops counting a replaced member's address 20 s after its removal if no new process joins at that address", () => {
    const places = placesAfter([a, member('b:1', 'Up')], [a, replaced('b:1')])
    expect(places.addressesAt(1_000_000)).toEqual(['b:1'])
    places.update([a], 1_000_000)
    places.update([a, member('c:1', 'Up')], 1_010_000)
    expect(places.addressesAt(1_019_999)).toEqual(['b:1'])

    expect(places.addressesAt(1_020_000)).toEqual([])
  })

  it('does not count the address of a replaced member that was only ever Joining', () => {
    expect(
      placesAfter([a, successor('Joining')], [a, replaced('b:1')], [a]).addressesAt(0),
    ).toEqual([])
  })
})
