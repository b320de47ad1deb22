import { Behaviors } from '@troupe/actor'
import { describe, expect, it } from 'vitest'
import { EntityType } from './entity-type.ts'
import { kafkaPartitionOf, murmur2 } from './shard-id.ts'

describe('Kafka-compatible partitioning', () => {
  // What the tests of Kafka's Java client expect.
  it.each([
    ['21', -973_932_308],
    ['foobar', -790_332_482],
    ['a-little-bit-long-string', -985_981_536],
    ['a-little-bit-longer-string', -1_486_304_829],
    ['lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8', -58_897_971],
    ['abc', 479_470_107],
  ])("computes the same murmur2 hash as Kafka's Java client for %j", (key, hash) => {
    expect(murmur2(new TextEncoder().encode(key))).toBe(hash)
  })

  it("gives an entity the shard that matches its Kafka partition if its type has spread: 'Kafka'", () => {
    const type = EntityType.create('order', () => Behaviors.empty, { spread: 'Kafka' })

    expect(type.shardOf('foobar', 12)).toBe(kafkaPartitionOf('foobar', 12))
    expect(kafkaPartitionOf('foobar', 12)).toBe((-790_332_482 & 0x7fffffff) % 12)
  })

  it('is rejected by EntityType.create if the spread option is spelled in lowercase', () => {
    const options = { spread: 'kafka' } as unknown as { spread: 'Kafka' }

    expect(() => EntityType.create('order', () => Behaviors.empty, options)).toThrow(
      'spread must be Even or Kafka, got kafka',
    )
  })
})
