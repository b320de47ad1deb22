import { type Codec, decode, encode } from '@troupe/crdt/wire'
import { describe, expect, it } from 'vitest'
import { singletonProtocol } from '../singleton/messages.ts'
import { INSTANCES_MAX, type ServicesMessage, servicesProtocol } from './messages.ts'

const nothing: Codec<unknown> = { write: () => {}, read: () => undefined }
const services = servicesProtocol.codec(nothing)
const singletons = singletonProtocol.codec(nothing)
const node = { address: 'a:1', uid: 'A' }

function deltaOf(count: number): ServicesMessage {
  const instances = Array.from({ length: count }, (_, uid) => ({ path: '/user/x', uid }))
  const named = { name: 'bank', version: 2, instances }
  return { type: 'Delta', delta: { node, from: 1, to: 2, isLast: true, services: [named] } }
}

describe('the receptionist and singleton protocol codecs', () => {
  it('round-trip status, version, delta and singleton messages', () => {
    const said: readonly ServicesMessage[] = [
      { type: 'Status', digest: [1, 0xffff_ffff] },
      { type: 'Versions', versions: [{ node, version: 7 }], isReply: true },
      deltaOf(3),
    ]
    for (const message of said) expect(decode(services, encode(services, message))).toEqual(message)
    const at = { type: 'InstanceAt', epoch: 5, path: '/system/x', uid: 3 } as const
    for (const message of [at, { type: 'HandOverDone', epoch: 5 }, { type: 'WhereIs' }] as const) {
      const named = { name: 'boss', message }
      expect(decode(singletons, encode(singletons, named))).toEqual(named)
    }
  })

  it('reject a services delta with too many instances, missing bytes or trailing bytes', () => {
    expect(() => encode(services, deltaOf(INSTANCES_MAX + 1))).toThrow(/at most|expected/)
    const bytes = encode(services, deltaOf(3))
    for (let length = 0; length < bytes.length; length++) {
      expect(() => decode(services, bytes.slice(0, length))).toThrow()
    }
    expect(() => decode(services, new Uint8Array([...bytes, 0]))).toThrow()
  })
})
