import { TestCluster } from '@troupe/testkit/cluster'
import { defineApp } from 'troupe'
import { type Harness, simulateApp, testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

function printed() {
  const lines: string[] = []
  for (const level of ['warn', 'error'] as const) {
    const spy = vi.spyOn(console, level).mockImplementation((line) => void lines.push(line))
    onTestFinished(() => spy.mockRestore())
  }
  return lines
}

type Misuse = (t: Harness, isWrong: boolean) => unknown
const LISTED: Record<string, Misuse> = {
  async 'ended when node b crashed'(t, isWrong) {
    const probe = t.nodes[isWrong ? 1 : 0].createProbe()
    t.nodes[1].crash()
    await probe.expectNoMessage(10)
  },
  'awaitAssert returned false': (t, isWrong) => t.createProbe().awaitAssert(() => !isWrong),
  'accepts any message'(t, isWrong) {
    const probe = t.createProbe()
    probe.ref.tell(1)
    return probe.expectMessage(undefined, isWrong ? undefined : '1s')
  },
  'there is no node x': (t, isWrong) => t.messages({ node: isWrong ? 'x' : 'a' }),
  'cuts no link': (t, isWrong) => t.network.partition(isWrong ? t.nodes : ['a']),
  'store.cutOff got no node': (t, isWrong) => t.store.cutOff(isWrong ? [] : ['a']),
  async 'returned an empty list'(t, isWrong) {
    t.sometimes('found', () => (isWrong ? [] : [1]))
    t.createProbe().ref.tell(1)
    await t.clock.advance(1)
  },
  async 'keeps only the latest'(t, isWrong) {
    const { ref } = t.createProbe()
    if (isWrong) ref.tell({ type: 'Refund' })
    for (let i = 0; i < 5; i++) ref.tell({ type: 'Upload', bytes: new Uint8Array(2 ** 24) })
    await t.clock.advance(1)
    expect(t.messages({ type: 'Refund' })).toEqual([])
  },
}
const AT_THE_END: Record<string, Misuse> = {
  'was skipped until the end'(t, isWrong) {
    t.always('safe', () => t.nodes[isWrong ? 1 : 0].data !== undefined)
    t.nodes[1].crash()
  },
}

describe.each(Object.entries({ ...LISTED, ...AT_THE_END }))(
  'the warning about an ineffective test check ("%s")',
  (words, misuse) => {
    async function run(isWrong: boolean) {
      const lines = printed()
      const t = await testApp(defineApp({ name: 'checks' }), {
        nodes: 2,
        strict: 'warnings',
      })
      await misuse(t as Harness, isWrong)
      return {
        lines,
        fails: await t.stop().then(
          () => false,
          () => true,
        ),
      }
    }
    const lines = [expect.stringContaining(words)]

    it('is printed once, and fails the test unless it comes at the end', async () => {
      expect(await run(true)).toEqual({ lines, fails: words in LISTED })
    })

    it('is not printed when the test uses the check correctly', async () => {
      expect(await run(false)).toEqual({ lines: [], fails: false })
    })
  },
)

it("TestCluster warns, with the test's source location, about a partition that cuts no link and about unknown node names", async () => {
  const lines = printed()
  await using cluster = await TestCluster.start()
  cluster.network.partition(['c'])
  cluster.network.stall('a', 'x')
  cluster.isFormed(['A'])
  expect(lines).toEqual(
    ['cuts no link', 'no node x', 'no node A'].map((words) =>
      expect.stringMatching(`${words}.*\n.*empty-checks.test.ts`),
    ),
  )
})

it('simulateApp prints no warning when random partition faults have no effect on a single node', async () => {
  const lines = printed()
  await simulateApp(defineApp({ name: 'checks' }), { nodes: 1, seeds: 3 }, (t) =>
    t.faults({ duration: '10s', kinds: ['Partition', 'Swizzle'] }),
  )
  expect(lines).toEqual([])
})
