import { describe, expect, it } from 'vitest'
import { CoordinatorTracker } from './coordinator-client.ts'

const a = { address: 'a:1', uid: 'A' }
const b = { address: 'b:1', uid: 'B' }
const c = { address: 'c:1', uid: 'C' }
const areMembers =
  (...nodes: readonly (typeof a)[]) =>
  (node: typeof a): boolean =>
    nodes.includes(node)

/** A region that is registered with a, in term 3. */
function withA(): CoordinatorTracker {
  const contact = new CoordinatorTracker()
  contact.onMembersChanged(a, areMembers(a, b, c))
  contact.onRegisterAck(3)
  return contact
}

describe('CoordinatorTracker', () => {
  it('assumes that the oldest node is the coordinator until a coordinator is announced', () => {
    const contact = new CoordinatorTracker()

    expect(contact.onMembersChanged(a, areMembers(a))).toBe(true)
    expect(contact.onMembersChanged(a, areMembers(a, b))).toBe(false)
    expect(contact.node).toBe(a)
    expect(contact.isRegistered).toBe(false)
  })

  it('switches to a coordinator with a later term, and must register again', () => {
    const contact = withA()

    expect(contact.onAnnouncement(b, 4)).toBe(true)
    expect(contact.node).toBe(b)
    expect(contact.isRegistered).toBe(false)
    expect(contact.onAnnouncement(b, 4)).toBe(false)
    contact.onRegisterAck(4)
    expect(contact.onAnnouncement(b, 4)).toBe(false)
  })

  it('is unregistered after the coordinator is removed, but keeps wasRegistered true', () => {
    const contact = new CoordinatorTracker()
    contact.onMembersChanged(a, areMembers(a, b))
    expect(contact.wasRegistered).toBe(false)
    contact.onRegisterAck(3)

    contact.onMembersChanged(b, areMembers(b))

    expect(contact.isRegistered).toBe(false)
    expect(contact.wasRegistered).toBe(true)
  })

  it('ignores announcements and acknowledgments from a coordinator of an earlier term', () => {
    const contact = withA()
    contact.onAnnouncement(b, 4)

    expect(contact.onAnnouncement(a, 3)).toBe(false)
    expect(contact.onRegisterAck(3)).toBe(false)
    expect(contact.node).toBe(b)
    expect(contact.isRegistered).toBe(false)
  })

  it('keeps an announced coordinator until that node is removed, even if another member is older', () => {
    const contact = withA()
    contact.onAnnouncement(c, 4)

    expect(contact.onMembersChanged(a, areMembers(a, b, c))).toBe(false)
    expect(contact.node).toBe(c)
    expect(contact.onMembersChanged(b, areMembers(b))).toBe(true)
    expect(contact.node).toBe(b)
    expect(contact.term).toBe(4)
  })
})

describe("a region's registration in CoordinatorTracker", () => {
  it('becomes due again when a later coordinator term is seen, and an acknowledgment from the old term is then ignored', () => {
    const contact = new CoordinatorTracker()
    contact.onMembersChanged(a, areMembers(a))
    contact.onRegisterAck(3)

    expect(contact.onTermSeen(3)).toBe(false)
    expect(contact.onTermSeen(7)).toBe(true)
    expect(contact.tick().isDue).toBe(true)
    expect(contact.onRegisterAck(3)).toBe(false)
    expect(contact.onAnnouncement(a, 8)).toBe(true)
    expect(contact.onRegisterAck(8)).toBe(true)
  })

  it('is sent on every tick until it is acknowledged, and every ten ticks after that', () => {
    const contact = new CoordinatorTracker()
    contact.onMembersChanged(a, areMembers(a))
    const due = (ticks: number): string =>
      Array.from({ length: ticks }, () => {
        const { isDue, isUnanswered } = contact.tick()
        return isUnanswered ? '!' : isDue ? 'x' : '.'
      }).join('')

    expect(due(12)).toBe('xxxxxxxxx!xx')
    contact.onRegisterAck(3)
    expect(due(29)).toBe('.........x.........x.........')
    contact.onAnnouncement(b, 4)
    expect(due(12)).toBe('xxxxxxxxx!xx')
  })
})
