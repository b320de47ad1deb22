import { Behaviors } from '@troupe/actor'
import { TestCluster } from '@troupe/testkit/cluster'
import { defineApp, entity } from 'troupe'
import { memoryStore } from 'troupe/persistence'
import { testApp } from 'troupe/test'
import { expect, it, onTestFinished } from 'vitest'

it("a deleted entity's record is removed from the store once no retry of its calls can arrive", async () => {
  const note = entity('note', {
    state: '',
    methods: {
      put: (self, text: string) => void (self.state = text),
      drop: (self) => self.delete(),
    },
  })
  const app = defineApp({ name: 'notes', entities: { note } })
  const store = memoryStore()
  // Any record fences epoch 0.
  const hasRecord = async () => (await store.load('note|a', 0)).type === 'Fenced'
  await using t = await testApp(app, { store })
  await t.nodes[0].client.note('a').put('text')
  await t.nodes[0].client.note('a').drop()
  expect(await hasRecord()).toBe(true)

  await t.clock.advance('2m')

  expect(await hasRecord()).toBe(false)
})

it('an ask that is aborted immediately leaves no unhandled rejection', async () => {
  const unhandled: unknown[] = []
  const note = (reason: unknown) => void unhandled.push(reason)
  process.on('unhandledRejection', note)
  onTestFinished(() => void process.off('unhandledRejection', note))
  await using cluster = await TestCluster.start({ nodes: 1 })
  const silent = cluster.nodes[0].system.systemActorOf(Behaviors.ignore, 'silent')
  const abort = new AbortController()

  const asked = cluster.clock.advance('10ms').then(() => {
    const reply = silent.ask(() => ({ type: 'Ping' }), { timeoutMs: 1_000, signal: abort.signal })
    abort.abort()
    return reply
  })

  await expect(cluster.run(asked)).rejects.toThrow('aborted')
  expect(unhandled).toEqual([])
})

it.each(['remind', 'send'] as const)(
  'a reminder or send that keeps throwing or crashing its node causes at most five crashes in four minutes (scheduled by: self.%s)',
  { tags: 'long' },
  async (start) => {
    let [attempts, crashes] = [0, 0]
    const work = (node: string): Promise<never> => {
      if (++attempts % 3 === 0) throw new Error('the service is away')
      crashes++
      t.nodes.find(({ name }) => name === node)!.crash()
      return new Promise(() => {})
    }
    const job = entity('job', {
      state: 0,
      deps: {} as { node: string },
      methods: {
        remind: (self) => self.remind('work', '1s'),
        send: (self): void => self.send(job, 'target').work(),
        work: (self) => work(self.deps.node),
      },
      reminders: { work: (self) => work(self.deps.node) },
    })
    const app = defineApp({ name: 'jobs', entities: { job }, deps: { node: ({ name }) => name } })
    await using t = await testApp(app, { strict: false })
    await t.client.job('a')[start]()

    for (const end = t.clock.now() + 240_000; t.clock.now() < end;) {
      await t.clock.advance('2s')
      for (const node of t.nodes) if (!node.isRunning) await node.restart()
    }

    expect(attempts).toBeGreaterThan(3)
    expect(crashes).toBeLessThanOrEqual(5)
  },
)
