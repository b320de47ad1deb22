import { ByteWriter } from '@troupe/crdt/wire'
import { describe, expect, it } from 'vitest'
import { BatchReader, BatchWriter } from './batch.ts'

const bytes = (...values: number[]): Uint8Array => Uint8Array.of(...values)

/** A reader that writes down what it delivers to whom, and whom it had to look up. */
function reader() {
  const delivered: [target: string, message: number[]][] = []
  const resolved: string[] = []
  const batch = new BatchReader(
    (target) => {
      resolved.push(target)
      return (frame, start, end) => delivered.push([target, [...frame.subarray(start, end)]])
    },
    () => {},
  )
  return { delivered, resolved, read: (frame: Uint8Array) => batch.read(frame) }
}

describe('BatchWriter and BatchReader', () => {
  it('deliver the messages of a frame to their targets in order', () => {
    const writer = new BatchWriter()
    writer.add('x', bytes(1))
    writer.add('y', bytes(2, 3))
    writer.add('x', bytes())
    const { delivered, read } = reader()

    expect(writer.count).toBe(3)
    read(writer.takeFrame())

    expect(delivered).toEqual([
      ['x', [1]],
      ['y', [2, 3]],
      ['x', []],
    ])
    expect(writer.count).toBe(0)
    expect(writer.bytes).toBe(0)
  })

  it('keep pending messages and known targets when rest() is called to free an oversized buffer', () => {
    const writer = new BatchWriter()
    const { delivered, resolved, read } = reader()
    writer.add('x', new Uint8Array(100_000))
    writer.shrinkIfEmpty()
    read(writer.takeFrame())
    writer.shrinkIfEmpty()
    writer.add('x', bytes(1))
    read(writer.takeFrame())

    expect(delivered.map(([, message]) => message.length)).toEqual([100_000, 1])
    expect(resolved).toEqual(['x'])
  })

  it('send the name of a target only once per link, not in every frame', () => {
    const writer = new BatchWriter()
    const { resolved, delivered, read } = reader()
    const target = 'a/user/somebody-with-a-long-name#17'
    writer.add(target, bytes(1))
    read(writer.takeFrame())

    writer.add(target, bytes(2))
    const second = writer.takeFrame()
    read(second)

    expect(second).toHaveLength(3)
    expect(resolved).toEqual([target])
    expect(delivered).toHaveLength(2)
  })

  it('resolve a single-use target (addForSingleUseTarget) for every message instead of caching it', () => {
    const writer = new BatchWriter()
    const { resolved, read } = reader()
    for (let i = 0; i < 3; i++) {
      writer.addForSingleUseTarget('a/temp/q1#0', bytes(i))
      read(writer.takeFrame())
    }

    expect(resolved).toHaveLength(3)
  })

  it("deliver the serializer's record definitions in order with the messages before and after them", () => {
    const writer = new BatchWriter()
    const seen: string[] = []
    const batch = new BatchReader(
      () => (frame, start) => seen.push(`message ${frame[start]}`),
      (records) => seen.push(`records ${records.join()}`),
    )
    writer.add('x', bytes(1))
    writer.addRecordDefinitions(bytes(9, 9))
    writer.add('x', bytes(2))

    batch.read(writer.takeFrame())

    expect(seen).toEqual(['message 1', 'records 9,9', 'message 2'])
  })

  it('deliver a message context only with the message that it was added to', () => {
    const contexts: unknown[] = []
    const batch = new BatchReader(
      () => (_frame, _start, _end, context) =>
        contexts.push(context && [...(context as Uint8Array)]),
      () => {},
    )
    const writer = new BatchWriter()
    writer.add('x', bytes(1))
    writer.add('x', bytes(2), bytes(7, 7))
    writer.addForSingleUseTarget('a/temp/q', bytes(3))
    writer.addForSingleUseTarget('a/temp/q', bytes(4), bytes(8))
    writer.add('y', bytes(5))

    batch.read(writer.takeFrame())

    expect(contexts).toEqual([undefined, [7, 7], undefined, [8], undefined])
  })

  it('keep delivering to the right targets after more targets are used than the target table can hold', () => {
    const writer = new BatchWriter()
    const { delivered, read } = reader()
    for (let i = 0; i < 70_000; i++) {
      writer.add(`t${i}`, bytes(1))
      if (i % 1_000 === 0) read(writer.takeFrame())
    }
    writer.add('t69999', bytes(7))
    writer.add('t0', bytes(8))
    read(writer.takeFrame())

    expect(delivered).toHaveLength(70_002)
    expect(delivered.at(-2)).toEqual(['t69999', [7]])
    expect(delivered.at(-1)).toEqual(['t0', [8]])
  })

  it('do not modify a frame returned by take() when more messages are added', () => {
    const writer = new BatchWriter()
    writer.add('x', bytes(1))
    const frame = writer.takeFrame()
    const before = [...frame]

    writer.add('y', bytes(2, 2, 2, 2, 2, 2))

    expect([...frame]).toEqual(before)
  })

  it.each([
    ['an unknown target number', bytes(50, 0)],
    ['a truncated message', bytes(0, 1, 0x78, 16, 9, 1)],
    ['a truncated context', bytes(4, 9, 1)],
    ['a number that is reserved for later protocol versions', bytes(0, 1, 0x78, 5, 1, 1)],
    ['a truncated target name', bytes(0, 5, 0x78)],
    [
      'an unterminated variable-length integer',
      bytes(0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff),
    ],
    ['a target name that is not valid UTF-8', bytes(0, 2, 0xc3, 0x28)],
  ])('throw and deliver nothing if a frame is malformed: %s', (_, frame) => {
    const { delivered, read } = reader()

    expect(() => read(frame)).toThrow()
    expect(delivered).toEqual([])
  })

  it('throw if a peer defines more than 65,536 targets', () => {
    const frame = new ByteWriter()
    for (let i = 0; i < 65_537; i++) {
      frame.uint(0)
      frame.string(`${i}`)
    }

    expect(() => reader().read(frame.finish())).toThrow('too many targets')
  })
})
