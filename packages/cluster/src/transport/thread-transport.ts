import { randomInt, randomUUID } from 'node:crypto'
import { BroadcastChannel, threadId } from 'node:worker_threads'
import type { Link, LinkHandlers, Listener, Network } from '@troupe/actor'
import { formatAddress } from '../node-address.ts'
import type { BusyPoll } from './busy-poll.ts'
import { FlowControl } from './flow-control.ts'
import { ThreadLink } from './thread-link-transport.ts'

/**
 * Creates a network that carries the usual frames between the threads of one process, unreachable from outside it. Each
 * address and each link is a named `BroadcastChannel`, so no message ports need to be passed around.
 */
export function threadNetwork(poll?: BusyPoll): Network {
  return {
    listen: (host, port, onLink) =>
      port === 0 ? listenOnFreePort(host, onLink, poll) : listen(host, port, onLink, poll),
    connect: (host, port, handlers) => connect(formatAddress(host, port), handlers, poll),
  }
}

/** A message on the channel of an address. */
type AddressMessage =
  /** Claims the address. Its owner, or a claimant with a lower `id`, replies with `Taken`. */
  | { readonly type: 'Claim'; readonly id: string }
  | { readonly type: 'Taken'; readonly id: string }
  /** A listener has started, so waiting dialers should dial again. */
  | { readonly type: 'Listening' }
  | {
      readonly type: 'Dial'
      readonly id: string
      readonly thread: number
      readonly flow: SharedArrayBuffer
    }

async function listenOnFreePort(
  host: string,
  onLink: (link: Link) => void,
  poll: BusyPoll | undefined,
): Promise<Listener> {
  for (;;) {
    try {
      return await listen(host, randomInt(FREE_PORTS, 65_536), onLink, poll)
    } catch {
      // The port is taken, so try another.
    }
  }
}

async function listen(
  host: string,
  port: number,
  onLink: (link: Link) => void,
  poll: BusyPoll | undefined,
): Promise<Listener> {
  const address = formatAddress(host, port)
  const channel = new BroadcastChannel(channelName(address))
  const send = (message: AddressMessage): void => channel.postMessage(message)
  if (!(await claimAddress(channel, send))) {
    channel.close()
    throw Object.assign(new Error(`${address} is in use`), { code: 'EADDRINUSE' })
  }
  const links = new Set<string>()
  setListener(channel, (message) => {
    if (message.type === 'Claim') send({ type: 'Taken', id: message.id })
    else if (message.type === 'Dial' && !links.has(message.id)) {
      const { id, thread, flow } = message
      links.add(id)
      const link = new ThreadLink(id, `thread-${thread}:${id}`, flow, 'accepted', poll, () =>
        links.delete(id),
      )
      onLink(link)
      link.open()
    }
  })
  send({ type: 'Listening' })
  return {
    host,
    port,
    close: () => {
      channel.close()
      return Promise.resolve()
    },
  }
}

/** Claims an address, and reports it free if no owner objects in time. An owner whose thread is blocked is missed. */
function claimAddress(
  channel: BroadcastChannel,
  send: (message: AddressMessage) => void,
): Promise<boolean> {
  const id = randomUUID()
  return new Promise((resolve) => {
    setListener(channel, (message) => {
      if (message.type === 'Taken' && message.id === id) resolve(false)
      else if (message.type === 'Claim' && id < message.id) send({ type: 'Taken', id: message.id })
    })
    send({ type: 'Claim', id })
    setTimeout(() => resolve(true), CLAIM_MS)
  })
}

/** Dials until a listener accepts or the link is closed. */
function connect(address: string, handlers: LinkHandlers, poll: BusyPoll | undefined): Link {
  const id = randomUUID()
  const flow = FlowControl.allocateCounters()
  const channel = new BroadcastChannel(channelName(address))
  const dial = (): void => {
    channel.postMessage({ type: 'Dial', id, thread: threadId, flow } satisfies AddressMessage)
  }
  setListener(channel, ({ type }) => {
    if (type === 'Listening') dial()
  })
  const link = new ThreadLink(id, address, flow, 'dialled', poll, () => channel.close())
  link.attach({
    onOpen: () => {
      channel.close()
      handlers.onOpen()
    },
    onFrame: (frame) => handlers.onFrame(frame),
    onDrain: () => handlers.onDrain(),
    onClose: (reason) => handlers.onClose(reason),
  })
  dial()
  return link
}

function setListener(channel: BroadcastChannel, listener: (message: AddressMessage) => void): void {
  channel.onmessage = (event) => listener((event as { readonly data: AddressMessage }).data)
}

function channelName(address: string): string {
  return `troupe node ${address}`
}

const FREE_PORTS = 49_152
/** How long to wait for an objection to a claim. */
const CLAIM_MS = 50
