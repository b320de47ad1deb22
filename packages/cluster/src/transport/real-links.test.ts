import { type Link, nodePlatform } from '@troupe/actor'
import { describe, expect, it } from 'vitest'
import { BusyPoll } from './busy-poll.ts'
import { threadNetwork } from './thread-transport.ts'
import { webSocketNetwork } from './websocket-network.ts'

describe.each([
  { name: 'WebSockets', over: (poll: BusyPoll) => webSocketNetwork(undefined, poll) },
  { name: 'threads', over: threadNetwork },
])('links over $name', ({ over }) => {
  it('notify BusyPoll of each frame that they send or receive', async () => {
    const [dialling, listening] = [new Witness(), new Witness()]
    const listener = await over(listening).listen('127.0.0.1', 0, (link: Link) => {
      link.attach({ ...deaf, onFrame: (frame) => link.send(frame) })
    })
    await new Promise<void>((resolve) => {
      const link = over(dialling).connect('127.0.0.1', listener.port, {
        ...deaf,
        onOpen: () => link.send(new Uint8Array([1])),
        onFrame: () => {
          link.close(1000, 'over')
          resolve()
        },
      })
    })
    await listener.close()

    expect(dialling.seen).toEqual(['sent', 'arrived'])
    expect(listening.seen).toEqual(['arrived', 'sent'])
  })
})
const deaf = { onOpen: () => {}, onFrame: () => {}, onDrain: () => {}, onClose: () => {} }

class Witness extends BusyPoll {
  readonly seen: string[] = []

  constructor() {
    super(1, nodePlatform())
  }

  override onFrameSent(): void {
    this.seen.push('sent')
  }

  override onFrameReceived(): void {
    this.seen.push('arrived')
  }
}

describe('a link between threads', () => {
  it('keeps the order of frames while busy polling is on', async () => {
    const awake = (): BusyPoll => new BusyPoll(1_000, nodePlatform())
    const heard: number[] = []
    const listener = await threadNetwork(awake()).listen('127.0.0.1', 0, (link) => {
      link.attach({ ...deaf, onFrame: (frame) => link.send(frame) })
    })
    await new Promise<void>((resolve) => {
      let sent = 0
      // Mostly one at a time, now and then three in a row.
      const send = (link: Link): void => {
        for (let more = sent % 20 === 19 ? 3 : 1; more > 0; more--) {
          const frame = new Uint8Array(100)
          new DataView(frame.buffer).setUint32(0, sent++)
          link.send(frame)
        }
      }
      const link = threadNetwork(awake()).connect('127.0.0.1', listener.port, {
        ...deaf,
        onOpen: () => send(link),
        onFrame: (frame) => {
          heard.push(new DataView(frame.buffer, frame.byteOffset).getUint32(0))
          if (heard.length === sent && sent < 1_000) send(link)
          else if (heard.length === sent) {
            link.close(1000, 'over')
            resolve()
          }
        },
      })
    })
    await listener.close()

    expect(heard).toEqual(heard.map((_, i) => i))
  })
})
