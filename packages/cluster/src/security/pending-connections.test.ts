import { describe, expect, it } from 'vitest'
import { PendingConnections } from './pending-connections.ts'

function room(total: number, perAddress: number) {
  const gone: string[] = []
  return {
    room: new PendingConnections<string>({ total, perAddress }, (each) => gone.push(each)),
    gone,
  }
}

describe('PendingConnections for unauthenticated connections', () => {
  it('evicts the oldest connection when it is full', () => {
    const { room: strangers, gone } = room(2, 2)

    for (const name of ['a', 'b', 'c', 'd']) strangers.add(name, `address of ${name}`)

    expect(gone).toEqual(['a', 'b'])
    expect(strangers.count).toBe(2)
  })

  it("evicts an address's oldest connections when it exceeds the perAddress limit, and keeps those of other addresses", () => {
    const { room: strangers, gone } = room(100, 2)
    strangers.add('friend', 'far away')

    for (const name of ['a', 'b', 'c', 'd']) strangers.add(name, 'one address')

    expect(gone).toEqual(['a', 'b'])
    expect(strangers.count).toBe(3)
  })

  it('frees only one place when leave() is called twice for the same connection', () => {
    const { room: strangers, gone } = room(2, 1)
    strangers.add('a', 'x')
    strangers.remove('a')
    strangers.remove('a')

    strangers.add('b', 'x')
    strangers.add('c', 'y')

    expect(gone).toEqual([])
    expect(strangers.count).toBe(2)
  })
})
