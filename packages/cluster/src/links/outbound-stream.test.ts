import { describe, expect, it } from 'vitest'
import { REMOVED } from './protocol.ts'
import { FRAME_BYTES_MAX, type Protocol } from './protocol.ts'
import { B, stream, target } from './outbound-stream.test-support.ts'
import type { Post } from './post.ts'

describe('a stream', () => {
  it('dials when there is something to say, and not before', () => {
    const { stream: out, links } = stream()
    expect(links).toHaveLength(0)

    out.tell(target(), 'one')
    out.tell(target(), 'two')

    expect(links).toHaveLength(1)
  })

  it('keeps the content of each service message that waits for the link', () => {
    const { stream: out, links, open, turn, post } = stream()
    out.post(post(1))
    out.post(post(2))
    open()

    turn()

    expect(links[0]?.messages).toEqual([1, 2])
  })

  it('keeps what was said until the link is open, then sends it in order and in one frame a turn', () => {
    const { stream: out, links, open, turn } = stream()
    out.tell(target(), 'one')
    out.tell(target(), 'two')
    open()
    out.tell(target(), 'three')

    turn()

    expect(links[0]?.sent).toHaveLength(1)
    expect(links[0]?.messages).toEqual(['one', 'two', 'three'])
  })

  it('does not wait for the end of the turn when a batch is full', () => {
    const { stream: out, links, open } = stream()
    out.tell(target(), 'first')
    open()

    for (let i = 0; i < 10; i++) out.tell(target(), 'x'.repeat(100))

    expect(links[0]?.sent.length).toBeGreaterThan(1)
  })

  it('sends a lonely message at once, and what follows closely at the end of the turn', () => {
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

  it('waits for the end of the turn under load, until its frames carry single messages again', () => {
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

  it('says again first what its owner wants said again', () => {
    const again: Post[] = []
    const { stream: out, links, open, turn, post } = stream(() => again)
    again.push(post(7))
    out.tell(target(), 'one')

    open()
    turn()

    expect(links[0]?.messages).toEqual([7, 'one'])
  })

  it('teaches the other end also what it has learnt from a message that was too large', () => {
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

  it('drops what does not fit into its queue, except what is kept elsewhere', () => {
    const { stream: out, drops, links, open, turn, post } = stream()
    for (const text of ['one', 'two', 'three', 'four']) out.tell(target(), text)
    out.post(post(5, { isReliable: true }))
    out.post(post(6))

    open()
    turn()

    expect(drops).toEqual(['LinkQueueFull', 'LinkQueueFull'])
    expect(links[0]?.messages).toEqual(['one', 'two', 'three', 5])
  })

  it('sends nothing that was meant for another incarnation', () => {
    const { stream: out, drops, links, open, turn, post } = stream()
    out.tell(target('uid-before'), 'old')
    out.post(post(1, { uid: 'uid-before' }))
    out.post(post(2, { uid: undefined }))

    open()
    turn()

    expect(drops).toEqual(['NodeRestarted', 'NodeRestarted'])
    expect(links[0]?.messages).toEqual([2])
  })

  it('waits while the host takes no more, and goes on when there is room', () => {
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
    expect(out.queued).toBe(1)
    link.handlers.onDrain()
    expect(out.queued).toBe(1)
    link.bufferedBytes = 0
    link.handlers.onDrain()
    turn()

    expect(link.messages).toEqual(['one', 'two'])
  })
})

describe('a link that fails', () => {
  it('is opened again after a pause, and what waited is sent', () => {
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

  it('is given up when nobody answers in time', () => {
    const { stream: out, links, advance } = stream()
    out.tell(target(), 'one')

    advance(5_000)

    expect(links[0]?.closedWith).toBe('timed out')
    advance(1_000)
    expect(links).toHaveLength(2)
  })

  it('is not opened again while there is nothing to say', () => {
    const { stream: out, links, open, turn, advance } = stream()
    out.tell(target(), 'one')
    open()
    turn()

    links[0]?.handlers.onClose('connection reset')
    advance(60_000)

    expect(links).toHaveLength(1)
  })

  it('takes with it what was in its batch, and that is counted', () => {
    const { stream: out, links, open, counted } = stream()
    out.tell(target(), 'one')
    open()
    out.tell(target(), 'two')

    links[0]?.handlers.onClose('connection reset')

    expect(counted).toEqual(['2 LinkClosed'])
  })

  it('does not keep what has expired meanwhile', () => {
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

  it('says why, when the other side refuses the handshake', () => {
    const { stream: out, world, open } = stream()
    world.cluster = 'shop'
    out.tell(target(), 'one')

    open()

    expect(out.failure).toContain('another cluster')
  })

  it('is not opened to an incarnation that was removed', () => {
    const { stream: out, links, world, open } = stream()
    world.quarantined = true
    out.tell(target(), 'one')

    open()

    expect(links[0]?.closedWith).toContain('was removed')
    expect(out.queued).toBe(1)
  })

  it('passes on that we were removed, when a node says so that has proven itself', () => {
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

  it('is not opened again at once to a node that has removed us', () => {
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

  it('is opened at once when another incarnation has started there, which has not removed us', () => {
    const { stream: out, links, open } = stream()
    out.tell(target(), 'one')
    open()
    links[0]?.handlers.onClose(REMOVED)
    out.tell(target(), 'two')

    out.met(B)
    expect(links).toHaveLength(1)
    out.met({ ...B, uid: 'uid-after' })
    expect(links).toHaveLength(2)
  })

  it('logs once that a node has removed us, however often that says so', () => {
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

describe('the end of a stream', () => {
  it('sends what is in the batch and drops the rest with the reason', () => {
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

describe('a stream to a node that is running but silent', () => {
  it('replaces its link unless that is young, and dials again without a pause', () => {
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

  it('lets a slow handshake finish', () => {
    const { stream: out, links, open, advance } = stream()
    out.tell(target(), 'one')
    links[0]!.send = () => {}
    open()
    advance(3_000)
    out.redial(4_000)

    expect(links.map(({ closedWith }) => closedWith)).toEqual([undefined])
  })

  it('repeats a pending dial after a second, and keeps the queued messages', () => {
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
