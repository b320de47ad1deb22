import { GSet, HybridClock, ORSet } from '@troupe/crdt'
import { describe, expect, it, vi } from 'vitest'
import { type AnyKey, ORSetKey, type Replicated } from '../key.ts'
import { Subscriptions } from '../subscriptions/subscriptions.ts'
import { Entry } from '../table/replica-table.ts'
import { Derivations } from './derivations.ts'
import { Derive, type Derived } from './derived.ts'

const Left = ORSetKey.create<string>('left')
const Right = ORSetKey.create<string>('right')

/** Two sets that tests write to, and what is derived from them. */
function fixture() {
  const clock = new HybridClock('A', { wallMs: () => 1_000_000 })
  const entries = new Map<string, Entry>()
  const errors: string[] = []
  const subscriptions = new Subscriptions((error) => errors.push(String(error)))
  const derivations = new Derivations({
    find: ({ name }: AnyKey) => entries.get(name),
    subscriptions,
    outsideUpdate: (act) => act(),
    failed: (name, error) => errors.push(`${name}: ${String(error)}`),
  })
  const write = ({ name }: { name: string }, change: (set: ORSet<string>) => void): void => {
    const entry = entries.get(name) ?? new Entry(name, ORSet, ORSet.create(clock))
    entries.set(name, entry)
    const since = entry.changes
    change(entry.value as ORSet<string>)
    subscriptions.entryChanged(entry, since)
  }
  const read = <View>(derived: Replicated<View>): unknown => {
    const value = derivations.find(derived as Derived<View>).value?.toJSON()
    return Array.isArray(value) ? value.toSorted((a, b) => (String(a) < String(b) ? -1 : 1)) : value
  }
  const add = (key: { name: string }, ...elements: readonly string[]): void =>
    write(key, (set) => elements.forEach((element) => set.add(element)))
  const remove = (key: { name: string }, ...elements: readonly string[]): void =>
    write(key, (set) => elements.forEach((element) => set.remove(element)))
  return { entries, errors, subscriptions, derivations, read, add, remove, write }
}

describe('a derived set', () => {
  it('Derive.map removes a result only when the last source element that maps to it is removed', () => {
    const { read, add, remove } = fixture()
    const initials = Derive.map(Left, (name) => name.charAt(0))
    add(Left, 'apple', 'apricot', 'pear')
    expect(read(initials)).toEqual(['a', 'p'])
    remove(Left, 'apple', 'pear')
    expect(read(initials)).toEqual(['a'])
    remove(Left, 'apricot')

    expect(read(initials)).toEqual([])
  })

  it('Derive.filter calls its predicate once for each source element, and only when the derived set is read', () => {
    const { read, add } = fixture()
    const isLong = vi.fn((name: string) => name.length > 4)
    const long = Derive.filter(Left, isLong)
    add(Left, 'apple', 'pear')
    expect(isLong).not.toHaveBeenCalled()
    read(long)
    add(Left, 'cherry')

    expect(read(long)).toEqual(['apple', 'cherry'])
    expect(isLong.mock.calls.flat()).toEqual(['apple', 'pear', 'cherry'])
  })

  it('has the right elements after thousands of source elements are removed at once', () => {
    const { read, add, remove } = fixture()
    const names = Array.from({ length: 3_000 }, (_, i) => `name-${i}`)
    const all = Derive.filter(Left, () => true)
    add(Left, ...names)
    read(all)
    remove(Left, ...names.slice(1))

    expect(read(all)).toEqual(['name-0'])
  })

  it('follows its source key when the key is deleted and created again', () => {
    const { entries, read, add } = fixture()
    const all = Derive.union(Left, Right)
    add(Left, 'apple', 'pear')
    read(all)
    entries.get('left')?.delete(0)
    expect(read(all)).toEqual([])
    entries.delete('left')
    add(Left, 'plum', 'pear')

    expect(read(all)).toEqual(['pear', 'plum'])
  })

  it('Derive.map skips an element and reports an error if the mapping function throws or does not return plain data', () => {
    const { errors, read, add, remove } = fixture()
    const upper = Derive.map(Left, (name) => {
      if (name === 'pear') throw new Error('no pears')
      return name === 'plum' ? () => name : name.toUpperCase()
    })
    add(Left, 'apple', 'pear', 'plum', 'cherry')
    expect(read(upper)).toEqual(['APPLE', 'CHERRY'])
    expect(errors[0]).toBe('map(left): Error: no pears')
    expect(errors).toHaveLength(2)
    remove(Left, 'pear', 'plum', 'apple')

    expect(read(upper)).toEqual(['CHERRY'])
    expect(errors).toHaveLength(2)
  })
})

describe('a set derived from two sets', () => {
  it.each([
    ['union', Derive.union(Left, Right), (inLeft: boolean, inRight: boolean) => inLeft || inRight],
    ['intersection', Derive.intersection(Left, Right), (l: boolean, r: boolean) => l && r],
  ])(
    'has the right elements after additions to and removals from either source: %s',
    (_, derived, isExpected) => {
      const { entries, read, add, remove } = fixture()
      const names = ['apple', 'pear', 'plum']
      // All ways in which three elements come and go, in an order that mixes both sets.
      for (let step = 0; step < 200; step++) {
        const key = step % 3 === 0 ? Left : Right
        const change = (step * 7) % 5 < 3 ? add : remove
        change(key, names[(step * 5) % 3] as string)
        if (step % 4 === 0) continue
        const has = (name: string, element: string): boolean =>
          (entries.get(name)?.value as ORSet<string> | undefined)?.has(element) === true
        const expected = names.filter((each) => isExpected(has('left', each), has('right', each)))
        expect(read(derived)).toEqual(expected)
      }
    },
  )

  it('Derive.product contains a pair only while both of its elements are in their sources', () => {
    const { read, add, remove } = fixture()
    const pairs = Derive.product(Left, Right)
    add(Left, 'a', 'b')
    add(Right, '1')
    expect(read(pairs)).toEqual([
      ['a', '1'],
      ['b', '1'],
    ])
    remove(Left, 'a')
    remove(Right, '1')
    add(Left, 'c')
    add(Right, '2')

    expect(read(pairs)).toEqual([
      ['b', '2'],
      ['c', '2'],
    ])
  })

  it('Derive.product gives the right pairs when its second source is derived from its first', () => {
    const { read, add, remove } = fixture()
    const long = Derive.filter(Left, (name) => name.length > 1)
    const both = Derive.product(Left, long)
    add(Left, 'a', 'bb')
    expect(read(both)).toEqual([
      ['a', 'bb'],
      ['bb', 'bb'],
    ])
    remove(Left, 'bb')

    expect(read(both)).toEqual([])
  })
})

describe('Derive.fold', () => {
  const lengths = { initial: 0, add: (sum: number, name: string) => sum + name.length }
  const remove = (sum: number, name: string): number => sum - name.length

  it.each([
    ['with a remove function', { ...lengths, remove }],
    ['without a remove function', lengths],
    [
      'with a remove function that throws',
      {
        ...lengths,
        remove: () => {
          throw new Error('cannot')
        },
      },
    ],
  ])('gives the right result after an element is removed: %s', (_, fold) => {
    const { read, add, remove: take } = fixture()
    const length = Derive.fold(Left, fold)
    expect(read(length)).toBe(0)
    add(Left, 'apple', 'pear')
    expect(read(length)).toBe(9)
    take(Left, 'apple')
    add(Left, 'fig')

    expect(read(length)).toBe(7)
  })

  it("skips an element for which add throws, reports the error once, and ignores the element's removal", () => {
    const { errors, read, add, remove: take } = fixture()
    const length = Derive.fold(Left, {
      initial: 0,
      add: (sum, name) => {
        if (name === 'pear') throw new Error('no pears')
        return sum + name.length
      },
      remove,
    })
    add(Left, 'apple', 'pear')
    expect(read(length)).toBe(5)
    take(Left, 'pear')

    expect(read(length)).toBe(5)
    expect(errors).toEqual(['fold(left): Error: no pears'])
  })
})

it('Derive.fold returns its last valid result while the accumulator is not plain data, and recovers afterwards', () => {
  const { errors, read, add, remove } = fixture()
  const length = Derive.fold(Left, {
    initial: 0n,
    add: (sum, name) => sum + (name === 'huge' ? 1n << 5_000n : 1n),
    remove: (sum, name) => sum - (name === 'huge' ? 1n << 5_000n : 1n),
  })
  add(Left, 'apple')
  read(length)
  add(Left, 'pear', 'huge')
  expect(read(length)).toBe(1n)
  remove(Left, 'huge')

  expect(read(length)).toBe(2n)
  expect(errors).toHaveLength(1)
})

describe('a subscriber to a derived value', () => {
  it('is notified on subscribing, and then only once when both sources change in the same turn', () => {
    const { subscriptions, derivations, add } = fixture()
    const heard: unknown[] = []
    const end = derivations.subscribe(
      Derive.product(Left, Right) as Derived<unknown>,
      ({ name, entry, changed }) => heard.push([name, entry.value?.toJSON(), [...changed]]),
    )
    add(Left, 'a')
    add(Right, '1')
    subscriptions.flush()
    add(Left, 'a')
    subscriptions.flush()
    end()
    add(Left, 'b')
    subscriptions.flush()

    expect(heard).toEqual([
      ['product(left, right)', [], []],
      ['product(left, right)', [['a', '1']], [['a', '1']]],
    ])
    expect(subscriptions.hasListeners('left')).toBe(false)
  })
})

it('Derive.map accepts a GSet as its source', () => {
  const { entries, read } = fixture()
  const grown = GSet.create<string>()
  entries.set('left', new Entry('left', GSet, grown))
  grown.add('apple')

  expect(read(Derive.map(Left, (name) => name.length))).toEqual([5])
})

describe('Derive.join', () => {
  it.each([Right, Left])(
    'gives the same pairs as a nested loop after additions and removals (sets: left and $name)',
    (other) => {
      const { entries, read, add, remove } = fixture()
      const initial = (name: string) => ({ initial: name[0] })
      const joined = Derive.join(Left, other, initial, initial)
      const all = (name: string) =>
        ((entries.get(name)?.value?.toJSON() ?? []) as string[]).toSorted()
      for (let step = 0; step < 300; step++) {
        const change = (step * 3) % 7 < 4 ? add : remove
        change(step % 3 === 0 ? Left : Right, ['a1', 'a2', 'b1', 'b2', 'c1'][step % 5]!)
        if (step % 4 === 0) continue
        const pairs = all('left').flatMap((l) => all(other.name).map((r) => [l, r] as const))
        expect(read(joined)).toEqual(pairs.filter(([l, r]) => l[0] === r[0]))
      }
    },
  )

  it('calls the key function once for each of 20,000 elements, and builds only the matching pairs', () => {
    const { derivations, add } = fixture()
    const names = Array.from({ length: 10_000 }, (_, i) => `ad-${i}`)
    let calls = 0
    const key = (name: string) => (calls++, name)
    add(Left, ...names)
    add(Right, ...names)

    expect(derivations.find(Derive.join(Left, Right, key, key)).changes).toBe(10_000)
    expect(calls).toBe(20_000)
  })

  it('skips an element for which the key function throws, and still joins the other elements', () => {
    const { errors, read, add, remove } = fixture()
    const joined = Derive.join(Left, Right, (text) => JSON.parse(text), Number)
    add(Left, '{', '1')
    add(Right, '01')
    expect(read(joined)).toEqual([['1', '01']])
    remove(Left, '{', '1')

    expect(read(joined)).toEqual([])
    expect(errors).toEqual([expect.stringContaining('join(left, right): SyntaxError')])
  })
})
