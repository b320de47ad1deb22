import { ActorTestKit, type TestProbe } from '@troupe/testkit'
import { TestCluster } from '@troupe/testkit/cluster'
import { describe, expect, it } from 'vitest'

type Block = (
  probes: readonly [own: TestProbe<string>, other: TestProbe<string>],
  work: (ms: number) => Promise<void>,
) => Promise<unknown>

const TOO_SLOW: Record<string, Block> = {
  'slow work after a silence': ([own], work) => own.expectNoMessage(100).then(() => work(5_000)),
  'slow work before a silence': ([own], work) => work(5_000).then(() => own.expectNoMessage()),
  async 'work that passes the deadline between two silences'([own], work) {
    await own.expectNoMessage(800)
    await work(900)
    await own.expectNoMessage()
  },
  async 'a late message between two silences'([own, other]) {
    await other.expectNoMessage(3_000)
    own.ref.tell('late')
    await own.expectMessage('late', 1)
    await own.expectNoMessage()
  },
}
const IN_TIME: Record<string, Block> = {
  'quick work after a silence until the deadline': ([own], work) =>
    own.expectNoMessage(3_000).then(() => work(10)),
  'silences of two probes': ([own, other]) =>
    other.expectNoMessage(3_000).then(() => own.expectNoMessage()),
}

describe.each([
  ['ActorTestKit', async () => ActorTestKit.create()],
  ['TestCluster', () => TestCluster.start({ nodes: 1 })],
])('probe.within under %s', (_, start) => {
  async function run(block: Block): Promise<string> {
    await using kit = await start()
    const probes = [kit.createProbe<string>(), kit.createProbe<string>()] as const
    await probes[0].within('1s', () => block(probes, (ms) => kit.clock.advance(ms)))
    return 'passes'
  }

  it.each(Object.entries(TOO_SLOW))('fails a block with %s', async (_name, block) => {
    await expect(run(block)).rejects.toThrow('a block that takes at most 1000 ms')
  })

  it.each(Object.entries(IN_TIME))('passes a block with %s', async (_name, block) => {
    expect(await run(block)).toBe('passes')
  })
})
