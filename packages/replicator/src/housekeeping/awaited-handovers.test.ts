import { describe, expect, it } from 'vitest'
import { decodeFact, encodeFact } from '../wire/facts.ts'
import { AwaitedHandovers } from './awaited-handovers.ts'

describe('AwaitedHandovers', () => {
  it('lists a member as overdue by its earliest known departure, or once its address is in use', () => {
    const awaited = new AwaitedHandovers()
    awaited.add('a:1#old', 100)
    awaited.add('a:1#old', 300)
    awaited.add('b:1#old', 200)

    expect(awaited.overdue(99, ['c:1'])).toEqual([])
    expect(awaited.overdue(100, ['c:1'])).toEqual(['a:1#old'])
    expect(awaited.overdue(99, ['b:1'])).toEqual(['b:1#old'])
    expect(awaited.isEmpty).toBe(false)
  })

  it('tells a joiner how long ago each member departed', () => {
    const awaited = new AwaitedHandovers()
    awaited.add('a:1#old', 100)
    const sent = [...awaited.facts()].map((fact) => encodeFact(fact, 150))

    expect(sent).toEqual([{ kind: 'Used', name: 'sharding||evicted|a:1#old', ageMs: 50 }])
    expect(decodeFact(sent[0]!, 1_000)).toEqual({ kind: 'Evicted', name: 'a:1#old', at: 950 })
  })
})
