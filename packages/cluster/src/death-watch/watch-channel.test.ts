import { describe, expect, it } from 'vitest'
import type { WatchMessage } from './system-messages.ts'
import { WatchChannel } from './watch-channel.ts'

const node = (uid: string) => ({ address: 'b:1', uid })
const watch = (targetPath: string): Omit<WatchMessage, 'number'> => ({
  kind: 'Watch',
  targetPath,
  targetUid: 1,
  subjectPath: '/user/watcher',
  subjectUid: 2,
})
const paths = (channel: WatchChannel, uid: string): readonly string[] =>
  channel.takeSendable(uid).map(({ targetPath }) => targetPath)

describe('WatchChannel', () => {
  it('ignores an acknowledgment from the previous incarnation of the peer (pekko #3175)', () => {
    const channel = new WatchChannel('ordinary')
    channel.onHandshake(node('first'))
    for (const path of 'abc') channel.add(watch(path), 'first', 0)
    channel.onHandshake(node('second'))
    for (const path of 'vwxyz') channel.add(watch(path), 'second', 0)

    expect(paths(channel, 'second')).toEqual(['v', 'w', 'x', 'y', 'z'])

    channel.onAcknowledged('first', 3)

    expect(channel.unacknowledgedCount).toBe(5)
  })

  it('restarts its sequence numbers at 1 in both directions for a new incarnation of the peer (akka #24847)', () => {
    const channel = new WatchChannel('ordinary')
    channel.onHandshake(node('first'))
    expect(channel.add(watch('a'), 'first', 0)?.number).toBe(1)
    expect(channel.accept({ ...watch('b'), number: 1 })).toEqual({ isNext: true, upTo: 1 })

    channel.onHandshake(node('second'))

    expect(channel.add(watch('c'), 'second', 0)?.number).toBe(1)
    expect(channel.accept({ ...watch('d'), number: 2 })).toEqual({ isNext: false, upTo: 0 })
    expect(channel.accept({ ...watch('d'), number: 1 })).toEqual({ isNext: true, upTo: 1 })
  })

  it('buffers messages for a peer incarnation that has not connected yet, and sends them once it connects', () => {
    const channel = new WatchChannel('large')
    channel.add(watch('a'), 'meant', 5)
    channel.add(watch('b'), 'another', 3)
    expect([channel.overduePeers(3), channel.overduePeers(4)]).toEqual([[], ['another']])

    channel.onHandshake(node('meant'))

    expect(paths(channel, 'meant')).toEqual(['a'])
    expect([channel.overduePeers(5), channel.overduePeers(6)]).toEqual([[], ['meant']])
  })

  it('uses the stream passed to its constructor for watch messages, and the control stream for acknowledgments', () => {
    expect(new WatchChannel('ordinary').protocol.stream).toBe('ordinary')
    expect(new WatchChannel('large').protocol.stream).toBe('large')
    expect(new WatchChannel('large').acknowledgeProtocol.stream).toBe('control')
  })
})
