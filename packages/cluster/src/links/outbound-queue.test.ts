import { describe, expect, it } from 'vitest'
import { counts, stream, target } from './outbound-stream.test-support.ts'
import type { ServiceMessage } from './service-message.ts'

describe('the send queue of an outbound stream', () => {
  const full = 'x'.repeat(900)

  it('drops a message when the queued bytes plus the bytes buffered by the link exceed the limit', () => {
    const { stream: out, links, drops, open, turn } = stream()
    out.tell(target(), 'one')
    open()
    turn()
    const [link] = links
    if (link === undefined) throw new Error('dialled')
    link.bufferedBytes = 4_500
    out.tell(target(), 'two')
    turn()

    out.tell(target(), full)
    out.tell(target(), full)

    expect(drops).toEqual(['LinkQueueFull'])
    expect(out.snapshot).toMatchObject({ state: 'Open', queued: 1, bufferedBytes: 4_500 })
    expect(out.snapshot.queuedBytes).toBeGreaterThan(900)
    expect(out.snapshot.queuedBytes).toBeLessThan(1_000)
  })

  it('queues an Undelivered notice in place of each dropped reply, until the queue holds twice linkQueueMax entries', () => {
    const { stream: out, drops } = stream()
    for (let i = 0; i < 3; i++) out.tell(target(), 'fills the queue')
    out.tell(target(), 'no reply')
    expect(out.queuedCount).toBe(3)

    for (let i = 0; i < 5; i++) out.tell(target(undefined, `/temp/q${i}`), 'reply')

    expect(out.queuedCount).toBe(6)
    expect(drops).toEqual(Array.from({ length: 1 + 5 + 2 }, () => 'LinkQueueFull'))
  })

  it('reports zero queued messages and bytes once all messages have been sent, have expired or have been dropped', () => {
    const { stream: out, links, open, turn, advance, post } = stream()
    out.tell(target(), full)
    out.post(post(1))
    links[0]?.handlers.onClose('connection refused')
    advance(5_000)
    expect(out.snapshot.queued).toBe(1)

    open()
    turn()
    expect(out.snapshot).toMatchObject({ queued: 0, queuedBytes: 0 })
    links.at(-1)?.handlers.onClose('connection reset')
    out.tell(target(), full)
    out.close('NodeRemoved')

    expect(out.snapshot).toMatchObject({ state: 'Closed', queued: 0, queuedBytes: 0 })
  })

  it('accepts a message that exceeds the byte limit only if the queue is empty', () => {
    const { stream: out, drops } = stream(() => [], 'large')

    out.tell(target(), 'x'.repeat(2_900))
    out.tell(target(), 'x'.repeat(2_900))

    expect(drops).toEqual(['LinkQueueFull'])
    expect(out.queuedCount).toBe(1)
  })

  it('sends a message as it was at tell(), even if the object is mutated later', () => {
    const { stream: out, links, open, turn } = stream()
    const message = { text: 'told' }
    out.tell(target(), message)

    message.text = 'changed'
    open()
    turn()

    expect(links[0]?.messages).toEqual([{ text: 'told' }])
  })

  it('immediately drops a message that is not serializable or is too large', () => {
    const { stream: out, drops } = stream()

    out.tell(target(), () => 1)
    out.tell(target(), 'x'.repeat(1_001))

    expect(drops).toEqual(['NotSerializable', 'MessageTooLarge'])
    expect(out.queuedCount).toBe(0)
  })

  it('sends an urgent message first, even if the queue is full', () => {
    const { stream: out, drops, links, open, turn, post } = stream()
    for (const text of ['one', 'two', 'three']) out.tell(target(), text)

    out.post(
      post(9, { protocol: { ...counts, isUrgent: true } as unknown as ServiceMessage['protocol'] }),
    )
    open()
    turn()

    expect(drops).toEqual([])
    expect(links[0]?.messages).toEqual([9, 'one', 'two', 'three'])
  })

  it('includes the message content when it reports a message as dropped because the peer restarted', () => {
    const { stream: out, drops, dropped, open, post } = stream()
    out.tell(target('uid-before'), { text: 'old' })
    out.post(post(1, { uid: 'uid-before' }))

    open()
    out.close('NodeRemoved')

    expect(drops).toEqual(['NodeRestarted', 'NodeRestarted'])
    expect(dropped).toEqual([{ text: 'old' }, { n: 1 }])
  })

  it('accepts larger messages on the "large" stream, but still drops a message above that stream\'s size limit', () => {
    const { stream: out, drops, links, open, turn } = stream(() => [], 'large')
    const large = 'x'.repeat(2_900)
    out.tell(target(), large)
    out.tell(target(), 'x'.repeat(3_001))

    open()
    turn()

    expect(drops).toEqual(['MessageTooLarge'])
    expect(links[0]?.messages).toEqual([large])
  })
})

describe('an idle link of an outbound stream', () => {
  it('is closed after 60 seconds without recording a failure, and is reopened for the next message', () => {
    const { stream: out, links, events, open, turn, advance } = stream()
    out.tell(target(), 'one')
    open()
    turn()

    advance(59_999)
    expect(links[0]?.closedWith).toBeUndefined()
    advance(1)
    expect(links[0]?.closedWith).toBe('idle')
    expect(out.snapshot).toMatchObject({ state: 'Idle', failure: undefined })
    out.tell(target(), 'two')
    open()
    turn()

    expect(links[1]?.messages).toEqual(['two'])
    expect(events).toEqual([
      'ordinary to uid-b opened',
      'ordinary to uid-b lost: idle',
      'ordinary to uid-b opened',
    ])
  })

  it('stays open while it has recent traffic or buffered bytes', () => {
    const { stream: out, links, open, turn, advance } = stream()
    out.tell(target(), 'one')
    open()
    turn()
    const [link] = links
    if (link === undefined) throw new Error('dialled')
    advance(30_000)
    out.tell(target(), 'two')
    turn()
    advance(30_000)
    expect(link.closedWith).toBeUndefined()

    link.bufferedBytes = 10
    advance(30_000)
    expect(link.closedWith).toBeUndefined()
    link.bufferedBytes = 0
    advance(60_000)

    expect(link.closedWith).toBe('idle')
  })

  it('is not closed if it belongs to the control stream', () => {
    const { stream: out, links, open, turn, advance } = stream(() => [], 'control')
    out.tell(target(), 'one')
    open()
    turn()

    advance(600_000)

    expect(links[0]?.closedWith).toBeUndefined()
  })
})
