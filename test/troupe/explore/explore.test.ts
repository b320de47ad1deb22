import { actor, defineApp, refOf } from 'troupe'
import { type ActorContext, type ActorRef, Behaviors, request } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import { exploreApp, type Harness } from 'troupe/test'
import { describe, expect, it } from 'vitest'
import { retry } from './storage-twins.ts'

type Note = { type: 'Note'; n: number; replyTo?: ActorRef<number> }
let noted: number[] = []
const noting = Behaviors.receive<Note>(({ n, replyTo }) => {
  noted.push(n)
  replyTo?.tell(n)
  return Behaviors.same
})
const Book = EntityType.create('book', () => noting)
const Local = actor('local', () => noting)
const Writer = actor<'Write' | number>('writer', () =>
  Behaviors.receive((message, context) => {
    if (message !== 'Write') return Behaviors.same
    refOf(context, Local).tell({ type: 'Note', n: 0, replyTo: context.self })
    refOf(context, Book, 'x').tell({ type: 'Note', n: 1 })
    refOf(context, Book, 'x').tell({ type: 'Note', n: 2, replyTo: context.self })
    return Behaviors.same
  }),
)
const app = defineApp({ name: 'notes', entities: { book: Book }, actors: [Local, Writer] })

async function write(t: Harness) {
  noted = []
  refOf(t.nodes[0], Writer).tell('Write')
  await t.clock.advance('2s')
}

describe('exploreApp', () => {
  // The first result is without a fault, and the last has it at the reply of the book.
  it.each([
    ['lose', ['012 012', '02 02', '01 01', '012 012']],
    ['delay', ['012 012', '0 012', '01 012', '012 012']],
    ['duplicate', ['012 012', '0121 0121', '0122 0122', '012 012']],
  ] as const)(
    'runs the scenario once for each message that could cross nodes, and injects the fault into that message (fault: %s)',
    async (fault, expected) => {
      const results: string[] = []
      const { runs } = await exploreApp(
        app,
        { nodes: 1, faults: [fault], delayMs: 3_000 },
        async (t) => {
          await write(t)
          const early = noted.join('')
          await t.clock.advance('3s')
          results.push(`${early} ${noted.join('')}`)
        },
      )
      expect({ runs, results }).toEqual({ runs: 3, results: expected })
    },
  )

  it.each([
    ['delay', true],
    ['lose', false],
  ] as const)(
    'notes in the failure report that retries were delayed too, but only for a `delay` fault (fault: %s)',
    async (fault, isHeld) => {
      const error = await exploreApp(
        app,
        { nodes: 1, faults: [fault], delayMs: 3_000 },
        async (t) => {
          await write(t)
          expect(noted).toHaveLength(3)
        },
      ).catch((thrown) => thrown)
      expect(error.id).toContain(fault)
      expect(/lasts 3000 ms, and also holds .* retries/.test(error.message)).toBe(isHeld)
    },
  )

  it("keeps the test's probes and asks working when any node crashes", async () => {
    const restarted: string[] = []
    await exploreApp(app, { faults: ['crash'] }, async (t) => {
      const systems = t.nodes.map(({ system }) => system)
      const probe = t.createProbe<number>()
      for (const n of [1, 2]) {
        t.client.book(`${n}`).tell({ type: 'Note', n, replyTo: probe.ref })
        await probe.expectMessage(n)
      }
      const book = t.client.book('3')
      expect(
        await book.ask<number>((replyTo) => ({ type: 'Note', n: 3, replyTo }), {
          timeoutMs: 1_000,
        }),
      ).toBe(3)
      restarted.push(
        ...t.nodes.filter(({ system }) => !systems.includes(system)).map(({ name }) => name),
      )
    })
    expect(restarted).toEqual(['a', 'b', 'c'])
  })

  it("completes a test's pending request even if the node that sent it crashes", async () => {
    const Slow = actor<{ replyTo: ActorRef<'Done'> }>(
      'slow',
      () =>
        Behaviors.receive(async ({ replyTo }) => {
          await new Promise((resolve) => setTimeout(resolve, 5_000))
          replyTo.tell('Done')
          return Behaviors.same
        }),
      { singleton: true },
    )
    await exploreApp(
      { ...app, actors: [Local, Slow] },
      { faults: ['crash'], messages: { to: 'local' } },
      async (t) => {
        const poke = t.clock
          .advance('2s')
          .then(() => refOf(t.nodes[1], Local).tell({ type: 'Note', n: 1 }))
        expect(await request(refOf(t.nodes[1], Slow), {})).toBe('Done')
        await poke
      },
    )
  })

  it('reports the fault, the error and the surrounding messages, and the reported id reproduces the run', async () => {
    const { app, scenario } = retry.create(false)
    const error = await exploreApp(app, { nodes: 1 }, scenario).catch((thrown) => thrown)
    expect(error.message).toMatch(
      /^exploreApp: lost Charged from meter\/m to gate\/north.*\n2 charges\naround the faults/,
    )
    expect(error.message).toContain(`{ only: '${error.id}' }`)
    expect(error.cause.message).toBe('2 charges')
    const options = { nodes: 1, only: error.id }
    await expect(exploreApp(app, options, scenario)).rejects.toThrow(/lost Charged.*run 1 of 1/)
  })

  it.each<[string, (note: Note, context: ActorContext<Note>) => void]>([
    ['a child', (note, context) => context.spawn(noting).tell(note)],
    ['a local actor', (note, context) => refOf(context, Local).tell(note)],
    ['scheduleOnce', ({ replyTo, n }, context) => replyTo && context.scheduleOnce(5, replyTo, n)],
  ])(
    'also injects the `lose` fault into a reply that is sent indirectly through %s',
    async (_, forward) => {
      const book = EntityType.create<Note>('book', () =>
        Behaviors.receive((note, context) => (forward(note, context), Behaviors.same)),
      )
      const exploring = exploreApp(
        { ...app, entities: { book } },
        { nodes: 1, faults: ['lose'] },
        write,
      )
      expect(await exploring).toEqual({ runs: 3 })
    },
  )

  it("drops an actor's reply to an HTTP route handler when the `messages` filter selects that reply", async () => {
    const routed = defineApp({
      ...app,
      http: (node) => async (_, response) => {
        const note = () => request(refOf(node, Book, 'x'), { type: 'Note', n: 1 })
        response.end(`${await note().catch(note)}`)
      },
    })
    const exploring = exploreApp(routed, { nodes: 1, messages: { to: '(http)' } }, async (t) => {
      noted = []
      await t.fetch('/')
      expect(noted).toEqual([1])
    })
    await expect(exploring).rejects.toThrow('from book/x to (http), and the scenario failed')
  })

  it('fails a run in which a crashed node cannot restart, even if the scenario catches errors', async () => {
    let starts = 0
    const setup = () => expect(++starts, 'the restart').toBeLessThan(3)
    const exploring = exploreApp({ ...app, setup }, { nodes: 1, only: 'crash-1' }, (t) =>
      write(t).catch(() => {}),
    )
    await expect(exploring).rejects.toThrow(/crashed node a.*\nthe restart/)
  })

  it('reports a scenario that fails even without an injected fault', async () => {
    const failing = exploreApp(app, { nodes: 1 }, () => Promise.reject(new Error('wrong total')))
    await expect(failing).rejects.toThrow('fails without any fault.\nwrong total')
  })

  it('reports a scenario that is not deterministic across runs', async () => {
    let run = 0
    const differing = exploreApp(app, { nodes: 1 }, async (t) => {
      t.client.book(`${++run}`).tell({ type: 'Note', n: 1 })
      await t.clock.advance('1s')
    })
    await expect(differing).rejects.toThrow(/did not reach its message.*book\/1.*book\/2/)
  })

  it('fails a run as stuck when the scenario waits forever for a lost message', async () => {
    const stuck = exploreApp(app, { nodes: 1, faults: ['lose'] }, async (t) => {
      await write(t)
      while (noted.length < 3) await t.clock.advance('1m').catch(() => {})
    })
    await expect(stuck).rejects.toThrow(/lost Note.*\nthe scenario is stuck/)
  })

  it.each<[object, RegExp]>([
    [{ faults: ['drop'] }, /lose, delay, duplicate, crash, .*; got \["drop"\]/],
    [{ only: 'lose-99' }, /no run "lose-99".*crash-1/],
    [{ messages: { to: 'boook' } }, /no message matched.*Note to book\/x \(2\)/],
    [{ runsMax: 2 }, /needs 12 runs, and runsMax is 2. Narrow.*Note \(7\)/],
    [
      {
        runsMax: 2,
        messages: (m: { isDefault: boolean; to: string }) => m.isDefault && m.to !== 'book/x',
      },
      /needs 6 runs/,
    ],
    [{ messages: () => JSON.parse('') }, /`messages` failed for Write to writer/],
    [{ delayMs: '1s' }, /delayMs must be a number/],
    [{ real: true }, /leave out real/],
    [{ fault: ['lose'] }, /fault/],
  ])('rejects invalid options with a specific error: %j', async (options, message) => {
    await expect(exploreApp(app, { nodes: 1, ...options }, write)).rejects.toThrow(message)
  })
})
