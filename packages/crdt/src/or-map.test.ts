import { describe, expect, it } from 'vitest'
import { encodeState, mergeState } from './crdt.ts'
import { crdtTypeNamed } from './crdt-types.ts'
import { HybridClock } from './hybrid-clock.ts'
import { MVRegister } from './mv-register.ts'
import { ORMap } from './or-map.ts'
import { ORMultiMap } from './or-multi-map.ts'
import { ORSet } from './or-set.ts'
import { PNCounterMap } from './pn-counter-map.ts'

const replica = (id: string) => new HybridClock(id, { wallMs: () => 1 })
const exchange = <T extends ORMultiMap<string, string> | PNCounterMap<string>>(a: T, b: T) => {
  const state = encodeState(a)
  mergeState(a, encodeState(b))
  mergeState(b, state)
}

describe('the removal of a key from an ORMultiMap or PNCounterMap', () => {
  it('keeps only the ORMultiMap elements that another replica added to that key concurrently', () => {
    const [a, b] = ['a', 'b'].map((id) => ORMultiMap.create<string, string>(replica(id))) as [
      ORMultiMap<string, string>,
      ORMultiMap<string, string>,
    ]
    a.addBinding('ada', 'apple')
    exchange(a, b)

    a.remove('ada')
    b.addBinding('ada', 'pear')
    exchange(a, b)

    expect([a.toJSON(), b.toJSON()]).toEqual([{ ada: ['pear'] }, { ada: ['pear'] }])
  })

  it('undoes the counts that the removing replica has seen, and keeps a concurrent increment', () => {
    const [a, b] = ['a', 'b'].map((id) => PNCounterMap.create(replica(id))) as [
      PNCounterMap<string>,
      PNCounterMap<string>,
    ]
    a.increment('clicks', 100)
    b.increment('clicks', 5)
    exchange(a, b)
    expect(a.get('clicks')).toBe(105)

    a.remove('clicks')
    b.increment('clicks')
    exchange(a, b)

    expect([a.get('clicks'), b.get('clicks')]).toEqual([1, 1])
  })

  it('makes a later PNCounterMap update of that key start from zero', () => {
    const a = PNCounterMap.create(replica('a'))
    a.increment('clicks', 7)
    expect(a.remove('clicks')).toBe(true)
    expect([a.has('clicks'), a.size]).toEqual([false, 0])

    a.decrement('clicks')

    expect(a.toJSON()).toEqual({ clicks: -1 })
  })
})

describe('ORMap', () => {
  type Tags = ORMap<string, ORMap<string, ORSet<string>>>
  const type = ORMap.of<string, ORMap<string, ORSet<string>>>(
    ORMap.of<string, ORSet<string>>(ORSet),
  )

  it('holds nested maps, and removes a key whose value becomes empty', () => {
    const map = type.create(replica('a'))
    map.update('site', (pages) => pages.update('home', (tags) => tags.add('news')))
    expect(map.toJSON()).toEqual({ site: { home: ['news'] } })
    const { changes } = map

    map.update('site', (pages) => pages.update('home', (tags) => tags.remove('news')))

    expect(map.toJSON()).toEqual({})
    expect([...map.changedSince(changes)]).toEqual(['site'])
  })

  it('can be recreated by crdtTypeNamed from a nested type name such as ORMap<ORMap<ORSet>>', () => {
    const map = type.create(replica('a'))
    map.update('site', (pages) => pages.update('home', (tags) => tags.add('news')))
    const copy = crdtTypeNamed(map.typeName)?.create(replica('b')) as Tags
    mergeState(copy, encodeState(map))

    expect(copy.typeName).toBe('ORMap<ORMap<ORSet>>')
    expect(copy.toJSON()).toEqual(map.toJSON())
    expect(crdtTypeNamed('ORMap<GSet>')).toBeUndefined()
  })

  it('throws PART_OUTSIDE_UPDATE when a nested value is modified outside update', () => {
    const map = ORMap.of<string, ORSet<string>>(ORSet).create(replica('a'))
    const kept = map.update('a', (tags) => {
      tags.add('x')
      return tags
    })

    const outside = expect.objectContaining({ code: 'PART_OUTSIDE_UPDATE' }) as Error
    expect(() => kept.add('y')).toThrow(outside)
    expect(() => map.get('a')?.remove('x')).toThrow(outside)
    expect(map.toJSON()).toEqual({ a: ['x'] })
  })

  it('keeps the changes that an update function made before it threw', () => {
    const map = ORMap.of<string, ORSet<string>>(ORSet).create(replica('a'))
    const failing = () =>
      map.update('a', (tags) => {
        tags.add('x')
        throw new Error('no')
      })

    expect(failing).toThrow('no')
    expect(map.toJSON()).toEqual({ a: ['x'] })
    expect(() => map.update('', () => undefined)).toThrow(
      expect.objectContaining({ code: 'INVALID_MAP_KEY' }) as Error,
    )
  })
})

describe('MVRegister', () => {
  it('keeps all concurrently set values until a replica that has seen them sets a new value', () => {
    const [a, b] = [
      MVRegister.create<string>(replica('a')),
      MVRegister.create<string>(replica('b')),
    ]
    a.set('red')
    b.set('blue')
    mergeState(a, encodeState(b))
    mergeState(b, encodeState(a))
    expect([a.values, b.values]).toEqual([
      ['blue', 'red'],
      ['blue', 'red'],
    ])

    b.set('green')
    mergeState(a, encodeState(b))

    expect(a.values).toEqual(['green'])
  })
})
