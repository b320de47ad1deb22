import { describe, expect, it } from 'vitest'
import { CoordinatorContact } from './registration.ts'

const a = { address: 'a:1', uid: 'A' }
const b = { address: 'b:1', uid: 'B' }
const c = { address: 'c:1', uid: 'C' }
const areMembers =
  (...nodes: readonly (typeof a)[]) =>
  (node: typeof a): boolean =>
    nodes.includes(node)

/** A region that is registered with a, in term 3. */
function withA(): CoordinatorContact {
  const contact = new CoordinatorContact()
  contact.membersChanged(a, areMembers(a, b, c))
  contact.acknowledged(3)
  return contact
}

describe('a region takes for the coordinator', () => {
  it('the oldest node, before anybody has said that he is', () => {
    const contact = new CoordinatorContact()

    expect(contact.membersChanged(a, areMembers(a))).toBe(true)
    expect(contact.membersChanged(a, areMembers(a, b))).toBe(false)
    expect(contact.node).toBe(a)
    expect(contact.isRegistered).toBe(false)
  })

  it('who has a later term, and registers with him', () => {
    const contact = withA()

    expect(contact.named(b, 4)).toBe(true)
    expect(contact.node).toBe(b)
    expect(contact.isRegistered).toBe(false)
    expect(contact.named(b, 4)).toBe(false)
    contact.acknowledged(4)
    expect(contact.named(b, 4)).toBe(false)
  })

  it('nobody for a while when he is gone, and remembers that it was registered once', () => {
    const contact = new CoordinatorContact()
    contact.membersChanged(a, areMembers(a, b))
    expect(contact.wasRegistered).toBe(false)
    contact.acknowledged(3)

    contact.membersChanged(b, areMembers(b))

    expect(contact.isRegistered).toBe(false)
    expect(contact.wasRegistered).toBe(true)
  })

  it('nobody whose term is over, whatever he says', () => {
    const contact = withA()
    contact.named(b, 4)

    expect(contact.named(a, 3)).toBe(false)
    expect(contact.acknowledged(3)).toBe(false)
    expect(contact.node).toBe(b)
    expect(contact.isRegistered).toBe(false)
  })

  it('the successor although an older node is still there, until the successor is gone', () => {
    const contact = withA()
    contact.named(c, 4)

    expect(contact.membersChanged(a, areMembers(a, b, c))).toBe(false)
    expect(contact.node).toBe(c)
    expect(contact.membersChanged(b, areMembers(b))).toBe(true)
    expect(contact.node).toBe(b)
    expect(contact.term).toBe(4)
  })
})

describe('a region registers', () => {
  it('again once it has heard of a later owner, until a later term begins', () => {
    const contact = new CoordinatorContact()
    contact.membersChanged(a, areMembers(a))
    contact.acknowledged(3)

    expect(contact.heardOfTerm(3)).toBe(false)
    expect(contact.heardOfTerm(7)).toBe(true)
    expect(contact.tick().isDue).toBe(true)
    expect(contact.acknowledged(3)).toBe(false)
    expect(contact.named(a, 8)).toBe(true)
    expect(contact.acknowledged(8)).toBe(true)
  })

  it('at every tick until it is answered, and says when that takes long; then at every tenth', () => {
    const contact = new CoordinatorContact()
    contact.membersChanged(a, areMembers(a))
    const due = (ticks: number): string =>
      Array.from({ length: ticks }, () => {
        const { isDue, isUnanswered } = contact.tick()
        return isUnanswered ? '!' : isDue ? 'x' : '.'
      }).join('')

    expect(due(12)).toBe('xxxxxxxxx!xx')
    contact.acknowledged(3)
    expect(due(29)).toBe('.........x.........x.........')
    contact.named(b, 4)
    expect(due(12)).toBe('xxxxxxxxx!xx')
  })
})
