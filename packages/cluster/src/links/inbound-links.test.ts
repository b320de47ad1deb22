import type { Link, LinkHandlers } from '@troupe/actor'
import { describe, expect, it } from 'vitest'
import { DiallerHandshake } from '../security/handshake.ts'
import { InboundLinks } from './inbound-links.ts'
import { LinkCounters } from './link-counters.ts'
import { defaultLinkSettings } from './link-settings.ts'
import type { StreamName } from './protocol.ts'
import { Quarantine } from './quarantine.ts'
import { REQUIRED_FEATURES } from './protocol.ts'

const B = { address: 'b:1', uid: 'uid-b' }

/** The links of B, and peers that open one and prove themselves. */
function inboundLinks() {
  const closed: string[] = []
  const greeted: unknown[] = []
  const env = {
    platform: {
      random: { bytes: () => new Uint8Array(32) },
      timers: { start: () => {}, cancel: () => {} },
    },
    identity: {
      cluster: 'bank',
      self: B,
      secrets: [],
      features: REQUIRED_FEATURES,
      toleratesUnsealed: true,
    },
    settings: defaultLinkSettings,
    translator: () => ({ self: B, peer: B }),
    quarantine: new Quarantine(),
    counters: new LinkCounters(),
  }
  const links = new InboundLinks(
    env as never,
    {} as never,
    (peer) => greeted.push(peer),
    () => {},
  )
  const open = (name: string, address: string, uid: string, stream: StreamName): void => {
    let handlers: LinkHandlers | undefined
    const self = { address, uid }
    const identity = {
      cluster: 'bank',
      self,
      secrets: [],
      features: REQUIRED_FEATURES,
      toleratesUnsealed: true,
    }
    const dialler = new DiallerHandshake(identity, B.address, stream, new Uint8Array(32))
    const link: Link = {
      remote: name,
      bufferedBytes: 0,
      attach: (to) => (handlers = to),
      send: (frame) => {
        const answer = dialler.receive(frame)
        if (answer.type === 'Opened') handlers?.onFrame(answer.frame)
      },
      close: () => void closed.push(name),
    }
    links.accept(link)
    handlers?.onFrame(dialler.start())
  }
  return { links, open, closed, greeted }
}

describe('InboundLinks', () => {
  it('closes the older link when a peer opens a second link for the same stream', () => {
    const { open, closed, greeted } = inboundLinks()

    open('first', 'a:1', 'uid-a', 'ordinary')
    open('control', 'a:1', 'uid-a', 'control')
    open('second', 'a:1', 'uid-a', 'ordinary')

    expect(greeted).toHaveLength(3)
    expect(closed).toEqual(['first'])
  })

  it('distinguishes two peers that have the same uid but different addresses (akka #32161)', () => {
    const { links, open, closed } = inboundLinks()
    open('a', 'a:1', 'twin', 'ordinary')
    open('c', 'c:1', 'twin', 'ordinary')
    expect(closed).toEqual([])

    links.closeLinksOf({ address: 'c:1', uid: 'twin' }, 'removed')

    expect(closed).toEqual(['c'])
    expect(links.hasLinkOf({ address: 'a:1', uid: 'twin' })).toBe(true)
    expect(links.hasLinkOf({ address: 'c:1', uid: 'twin' })).toBe(false)
  })
})
