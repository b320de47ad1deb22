import { readFileSync } from 'node:fs'
import { type ActorSystem, Behaviors, type Link, type Network } from '@troupe/actor'
import type { ClusterSettings, MessageType } from '@troupe/cluster'
import { type Protocol } from '@troupe/cluster/spi'
import { GCounter, ORSet } from '@troupe/crdt'
import { boolean, bytes, list, map, oneOf, record, string, uint } from '@troupe/crdt/wire'

/**
 * What a node of this version says on its links, kept as frames that every later version must be able
 * to read: `record-wire.ts` writes them, `wire-compatibility.test.ts` reads them.
 */
export const VERSION = 'v1'
export const STREAMS = ['control', 'ordinary', 'large'] as const
export const SENDER = { host: '127.0.0.1', port: 25_511 }
export const RECEIVER = { host: '127.0.0.1', port: 25_512 }
export const CLUSTER = 'recorded'

/** Who is told: an actor that no node has, so that each message ends as a dead letter with its content. */
export const NOBODY = '/user/nobody'
export const NOBODY_LARGE = '/user/nobody-large'

export const settings: Partial<ClusterSettings> = {
  largeMessagePaths: [NOBODY_LARGE],
  messageTypes: [coin()],
}

/** One message of each kind that the general codec knows. */
export const MESSAGES: readonly unknown[] = [
  'text',
  '',
  'äöü ✓ 𝄞',
  0,
  -1,
  1.5,
  2 ** 40,
  NaN,
  -Infinity,
  true,
  null,
  5n,
  -(2n ** 80n),
  [1, [2, [3]]],
  { type: 'Small', sensor: 'roof-7', at: 1_767_225_600_000, value: 17, isFinal: false },
  { type: 'Small', sensor: 'roof-8', at: 1_767_225_600_001, value: 18, isFinal: true },
  { type: 'Optional', missing: undefined },
  { type: 'Date', at: new Date(1_767_225_600_000) },
  { type: 'Bytes', bytes: Uint8Array.of(0, 127, 255) },
  { type: 'Collections', map: new Map<unknown, unknown>([['a', 1]]), set: new Set([1, 'x']) },
  { type: 'Coin', amount: 7 },
  Object.fromEntries(Array.from({ length: 70 }, (_, i) => [`field${i}`, i])),
]
export const LARGE: unknown = { type: 'Large', text: 'x'.repeat(5_000) }

export interface Everything {
  readonly count: number
  readonly isIt: boolean
  readonly name: string
  readonly kind: 'a' | 'b'
  readonly raw: Uint8Array
  readonly list: readonly number[]
  readonly map: ReadonlyMap<string, number>
  readonly payload: unknown
}
export const EVERYTHING: Everything = {
  count: 2 ** 40,
  isIt: true,
  name: 'a service',
  kind: 'b',
  raw: Uint8Array.of(1, 2, 3),
  list: [1, 200, 70_000],
  map: new Map([['one', 1]]),
  payload: { type: 'Inside', of: 'a service' },
}
/** A service whose schema uses what schemas are made of. */
export const everythingProtocol: Protocol<Everything> = {
  name: 'everything',
  stream: 'ordinary',
  codec: (payload) =>
    record<Everything>({
      count: uint(),
      isIt: boolean(),
      name: string({ maxBytes: 100 }),
      kind: oneOf(['a', 'b']),
      raw: bytes({ maxBytes: 100 }),
      list: list(uint(), { max: 10 }),
      map: map(string({ maxBytes: 10 }), uint(), { max: 10 }),
      payload,
    }),
}

/** What holds values of the framework; they need an owner to be made. */
export function frameworkMessages(system: ActorSystem): readonly unknown[] {
  const replica = {
    id: 'r1',
    stamp: () => ({ wallMs: 1_000, counter: 0, replica: 'r1' }),
    observe: () => true,
  }
  const counter = GCounter.create(replica)
  counter.increment(41)
  const set = ORSet.create<string>(replica)
  set.add('ada')
  return [
    { type: 'Refs', mine: system.systemActorOf(Behaviors.empty, 'mine'), nobody: system.ignoreRef },
    { type: 'Replicated', counter, set },
  ]
}

function coin(): MessageType<{ readonly type: 'Coin'; readonly amount: number }> {
  return {
    type: 'Coin',
    codec: {
      encode: ({ amount }) => Uint8Array.of(amount),
      decode: ([amount = 0]) => ({ type: 'Coin', amount }),
    },
  }
}

/** The frames of one stream, in order: a Hello, a Proof, then batches. */
export function readFrames(stream: string): readonly Uint8Array[] {
  const file = readFileSync(new URL(`fixtures/${VERSION}-${stream}.bin`, import.meta.url))
  const frames: Uint8Array[] = []
  for (let at = 0; at < file.length;) {
    const end = at + 4 + file.readUInt32LE(at)
    frames.push(new Uint8Array(file.subarray(at + 4, end)))
    at = end
  }
  return frames
}

export function joinFrames(frames: readonly Uint8Array[]): Buffer {
  return Buffer.concat(
    frames.flatMap((frame) => {
      const length = Buffer.alloc(4)
      length.writeUInt32LE(frame.length)
      return [length, frame]
    }),
  )
}

/** A network that writes down what is sent on each link that is dialled, by the stream's place in STREAMS. */
export function recording(network: Network, frames: Map<number, Uint8Array[]>): Network {
  return {
    ...network,
    connect: (host, port, handlers) => {
      const link = network.connect(host, port, handlers)
      const send = link.send.bind(link)
      let kept: Uint8Array[] | undefined
      const recorded: Link = Object.create(link, {
        bufferedBytes: { get: () => link.bufferedBytes },
        send: {
          value: (frame: Uint8Array) => {
            if (kept === undefined) {
              kept = []
              frames.set(streamIn(frame), kept)
            }
            kept.push(frame.slice())
            send(frame)
          },
        },
        close: { value: (code: number, reason: string) => link.close(code, reason) },
      }) as Link
      return recorded
    },
  }
}

/** Where a Hello says which stream it opens: after magic, version, features and the cluster's name. */
function streamIn(hello: Uint8Array): number {
  return hello[1 + 'troupe'.length + 1 + 2 + 1 + CLUSTER.length] ?? -1
}
