import { describe, expect, it } from 'vitest'
import { REMOVED } from './protocol.ts'
import { FRAME_BYTES_MAX, type Protocol } from './protocol.ts'
import { B, stream, target } from './outbound-stream.test-support.ts'
import type { ServiceMessage } from './service-message.ts'

describe('OutboundStream', () => {
  it('dials once when the first message is sent, and not before', () => {
    const { stream: out, links } = stream()
    expect(links).toHaveLength(0)

    out.tell(target(), 'one')
    out.tell(target(), 'two')

    expect(links).toHaveLength(1)
  })

  it('sends the correct content for each of two protocol messages that were posted before the link opened', () => {
    const { stream: out, links, open, turn, post } = stream()
    out.post(post(1))
    out.post(post(2))
    open()

    turn()

    expect(links[0]?.messages).toEqual([1, 2])
  })

  it('queues messages until the link opens, then sends them in order in one frame', () => {
    const { stream: out, links, open, turn } = stream()
    out.tell(target(), 'one')
    out.tell(target(), 'two')
    open()
    out.tell(target(), 'three')

    turn()

    expect(links[0]?.sent).toHaveLength(1)
    expect(links[0]?.messages).toEqual(['one', 'two', 'three'])
  })

  it('sends a full batch without waiting for the end of the event loop turn', () => {
    const { stream: out, links, open } = stream()
    out.tell(target(), 'first')
    open()

    for (let i = 0; i < 10; i++) out.tell(target(), 'x'.repeat(100))

    expect(links[0]?.sent.length).toBeGreaterThan(1)
  })

  it('sends a lone message immediately, but batches messages that follow closely until the end of the event loop turn', () => {
    const { stream: out, links, open, step, turn, advance } = stream()
    out.tell(target(), 'first')
    open()
    turn()
    const frames = (): number | undefined => links[0]?.sent.length
    const before = frames() as number

    advance(1)
    out.tell(target(), 'lonely')
    step()
    expect(frames()).toBe(before + 1)

    out.tell(target(), 'close')
    step()
    out.tell(target(), 'closer')
    step()
    expect(frames()).toBe(before + 1)
    turn()
    expect(frames()).toBe(before + 2)
    expect(links[0]?.messages).toEqual(['first', 'lonely', 'close', 'closer'])
  })

  it('batches messages under load, and goes back to sending immediately after eight frames that held only one message', () => {
    const { stream: out, links, open, step, turn, advance } = stream()
    out.tell(target(), 'one')
    out.tell(target(), 'two')
    open()
    turn()
    const leftAtOnce = Array.from({ length: 10 }, (_, i) => {
      advance(1)
      out.tell(target(), i)
      step()
      const hasLeft = links[0]?.messages.includes(i)
      turn()
      return hasLeft
    })

    expect(leftAtOnce).toEqual([...Array(8).fill(false), true, true])
  })

  it('sends the messages that its resend callback returns ahead of the queued messages when a link opens', () => {
    const again: ServiceMessage[] = []
    const { stream: out, links, open, turn, post } = stream(() => again)
    again.push(post(7))
    out.tell(target(), 'one')

    open()
    turn()

    expect(links[0]?.messages).toEqual([7, 'one'])
  })

  it('still encodes a message correctly after dropping an oversized message with the same fields', () => {
    const { stream: out, links, drops, open, turn, post } = stream()
    const envelope: Protocol<unknown> = {
      name: 'envelope',
      stream: 'ordinary',
      codec: (payload) => payload,
    }
    const note = (text: string): object => ({ type: 'Note', text })
    out.tell(target(), 'first')
    open()

    out.post({ ...post(0), protocol: envelope, message: note('x'.repeat(FRAME_BYTES_MAX)) })
    out.tell(target(), note('short'))
    turn()

    expect(drops).toEqual(['MessageTooLarge'])
    expect(links[0]?.messages).toEqual(['first', note('short')])
  })

  it('drops messages when its queue is full, except those marked isReliable', () => {
    const { stream: out, drops, links, open, turn, post } = stream()
    for (const text of ['one', 'two', 'three', 'four']) out.tell(target(), text)
    out.post(post(5, { isReliable: true }))
    out.post(post(6))

    open()
    turn()

    expect(drops).toEqual(['LinkQueueFull', 'LinkQueueFull'])
    expect(links[0]?.messages).toEqual(['one', 'two', 'three', 5])
  })

  it('drops a message with the reason NodeRestarted if it is addressed to another incarnation of the peer', () => {
    const { stream: out, drops, links, open, turn, post } = stream()
    out.tell(target('uid-before'), 'old')
    out.post(post(1, { uid: 'uid-before' }))
    out.post(post(2, { uid: undefined }))

    open()
    turn()

    expect(drops).toEqual(['NodeRestarted', 'NodeRestarted'])
    expect(links[0]?.messages).toEqual([2])
  })

  it("queues messages while the link's buffer is full, and resumes sending when it drains", () => {
    const { stream: out, links, open, turn } = stream()
    out.tell(target(), 'one')
    open()
    const [link] = links
    if (link === undefined) throw new Error('dialled')
    link.bufferedBytes = 5_000
    turn()

    out.tell(target(), 'two')
    turn()
    expect(link.messages).toEqual(['one'])
    expect(out.queuedCount).toBe(1)
    link.handlers.onDrain()
    expect(out.queuedCount).toBe(1)
    link.bufferedBytes = 0
    link.handlers.onDrain()
    turn()

    expect(link.messages).toEqual(['one', 'two'])
  })
})

describe('OutboundStream after a link failure', () => {
  it('reconnects after a delay and sends the queued messages', () => {
    const { stream: out, links, open, turn, advance } = stream()
    out.tell(target(), 'one')
    links[0]?.handlers.onClose('connection refused')
    expect(out.failure).toBe('connection refused')
    advance(999)
    expect(links).toHaveLength(1)

    advance(1)
    open()
    turn()

    expect(links).toHaveLength(2)
    expect(links[1]?.messages).toEqual(['one'])
    expect(out.failure).toBeUndefined()
  })

  it('closes a link whose handshake times out, and dials again', () => {
    const { stream: out, links, advance } = stream()
    out.tell(target(), 'one')

    advance(5_000)

    expect(links[0]?.closedWith).toBe('timed out')
    advance(1_000)
    expect(links).toHaveLength(2)
  })

  it('does not reconnect while there is nothing to send', () => {
    const { stream: out, links, open, turn, advance } = stream()
    out.tell(target(), 'one')
    open()
    turn()

    links[0]?.handlers.onClose('connection reset')
    advance(60_000)

    expect(links).toHaveLength(1)
  })

  it('counts the messages that were batched but not yet sent as dropped, with the reason LinkClosed', () => {
    const { stream: out, links, open, counted } = stream()
    out.tell(target(), 'one')
    open()
    out.tell(target(), 'two')

    links[0]?.handlers.onClose('connection reset')

    expect(counted).toEqual(['2 LinkClosed'])
  })

  it('drops queued messages that expire before it reconnects', () => {
    const { stream: out, links, drops, open, turn, advance, post } = stream()
    out.post(post(1))
    links[0]?.handlers.onClose('connection refused')
    advance(2_500)
    out.post(post(2))
    links[1]?.handlers.onClose('connection refused')

    advance(1_000)
    open()
    turn()

    expect(drops).toEqual(['Expired'])
    expect(links[2]?.messages).toEqual([2])
  })

  it('reports the reason if the peer rejects the handshake', () => {
    const { stream: out, world, open } = stream()
    world.cluster = 'shop'
    out.tell(target(), 'one')

    open()

    expect(out.failure).toContain('another cluster')
  })

  it('closes a new link to a quarantined incarnation of the peer, and keeps the messages queued', () => {
    const { stream: out, links, world, open } = stream()
    world.quarantined = true
    out.tell(target(), 'one')

    open()

    expect(links[0]?.closedWith).toContain('was removed')
    expect(out.queuedCount).toBe(1)
  })

  it('believes a close reason of "this node was removed" only if the link had completed its handshake', () => {
    const { stream: out, links, told, open } = stream()
    out.tell(target(), 'one')
    links[0]?.handlers.onClose(REMOVED)
    expect(told).toEqual([])

    const again = stream()
    again.stream.tell(target(), 'one')
    again.open()
    again.links[0]?.handlers.onClose(REMOVED)

    expect(again.told).toEqual(['b:1'])
    open()
  })

  it('waits 20 seconds before it reconnects to a peer that has removed this node', () => {
    const { stream: out, links, open, advance } = stream()
    out.tell(target(), 'one')
    open()
    links[0]?.handlers.onClose(REMOVED)
    out.tell(target(), 'two')

    advance(19_999)
    expect(links).toHaveLength(1)
    advance(1)
    expect(links).toHaveLength(2)
  })

  it('reconnects immediately when a peer that had removed this node restarts as a new incarnation', () => {
    const { stream: out, links, open } = stream()
    out.tell(target(), 'one')
    open()
    links[0]?.handlers.onClose(REMOVED)
    out.tell(target(), 'two')

    out.onHandshake(B)
    expect(links).toHaveLength(1)
    out.onHandshake({ ...B, uid: 'uid-after' })
    expect(links).toHaveLength(2)
  })

  it('logs only once if the peer repeatedly reports that this node was removed', () => {
    const { stream: out, links, logged, open, advance } = stream()
    for (let attempt = 0; attempt < 3; attempt++) {
      out.tell(target(), 'one')
      open()
      links.at(-1)?.handlers.onClose(REMOVED)
      advance(20_000)
    }

    expect(links).toHaveLength(3)
    expect(logged).toEqual(['link closed'])
  })
})

describe('OutboundStream.close', () => {
  it('drops queued messages with the given reason, and later messages with LinkClosed', () => {
    const { stream: out, links, drops, open } = stream()
    out.tell(target(), 'one')
    open()
    const [link] = links
    if (link === undefined) throw new Error('dialled')
    link.bufferedBytes = 5_000
    out.flush()
    out.tell(target(), 'two')

    out.close('NodeRemoved')
    out.tell(target(), 'three')

    expect(link.messages).toEqual(['one'])
    expect(link.closedWith).toBe('NodeRemoved')
    expect(drops).toEqual(['NodeRemoved', 'LinkClosed'])
  })
})

describe('OutboundStream.redial for a peer that is running but silent', () => {
  it('closes a link that is at least as old as the given age, and reconnects without a delay', () => {
    const { stream: out, links, open, advance } = stream()
    out.tell(target(), 'one')
    open()
    advance(3_999)
    out.redial(4_000)
    expect(links[0]?.closedWith).toBeUndefined()

    advance(1)
    out.redial(4_000)
    out.tell(target(), 'two')

    expect(links.map(({ closedWith }) => closedWith)).toEqual([
      'the node is running but silent',
      undefined,
    ])
  })

  it('does not interrupt a slow handshake', () => {
    const { stream: out, links, open, advance } = stream()
    out.tell(target(), 'one')
    links[0]!.send = () => {}
    open()
    advance(3_000)
    out.redial(4_000)

    expect(links.map(({ closedWith }) => closedWith)).toEqual([undefined])
  })

  it('retries a connection attempt that is still pending after about a second, and keeps the queued messages', () => {
    const { stream: out, links, open, advance, turn } = stream()
    out.tell(target(), 'one')
    for (const count of [1, 2, 2, 3]) {
      advance(500)
      out.redial(4_000)
      expect(links).toHaveLength(count)
    }

    open()
    turn()

    expect(links[2]?.messages).toEqual(['one'])
  })
})
