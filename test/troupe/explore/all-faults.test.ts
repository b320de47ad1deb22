import { actor, defineApp, entity, refOf } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { DurableState, Effect } from 'troupe/persistence'
import { GCounterKey, writeMajority } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'
import { type Harness, exploreApp, type ExploreOptions } from 'troupe/test'
import { afterEach, describe, expect, it, vi } from 'vitest'

let log: string[] = []
const Book = EntityType.create<string>('book', () =>
  Behaviors.receive((note) => (log.push(note), Behaviors.same)),
)
const Pen = EntityType.create<{ notes: string }>('pen', () =>
  Behaviors.receive(({ notes }, context) => {
    for (const note of notes) refOf(context, Book, 'x').tell(note)
    return Behaviors.same
  }),
)
/** Has a pen write to the book, a moment after the pen has got its message. */
const Relay = EntityType.create<'Go'>('relay', () =>
  Behaviors.receive((_, context) => {
    refOf(context, Pen, 'p').tell({ notes: 'A' })
    return Behaviors.same
  }),
)
const app = defineApp({ name: 'notes', entities: { book: Book, pen: Pen, relay: Relay } })
const one = { nodes: 1, delayMs: 500 }

/** Each pen writes its notes, 100 ms after the previous pen. */
async function write(t: Harness, ...pens: string[]): Promise<string> {
  log = []
  for (const [i, notes] of pens.entries()) {
    refOf(t.nodes[0], Pen, `${i}`).tell({ notes })
    await t.clock.advance(100)
  }
  await t.clock.advance(1_000)
  return log.join('')
}

/** The result of each run, beginning with the one without a fault. */
async function resultsOf(
  explored: Parameters<typeof exploreApp>[0],
  options: ExploreOptions,
  scenario: (t: Harness) => Promise<string>,
): Promise<string[]> {
  const results: string[] = []
  await exploreApp(explored, options, async (t) => void results.push(await scenario(t)))
  return results
}

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})

describe('the overtake fault of exploreApp', () => {
  const options = { ...one, faults: ['overtake'], messages: { type: 'A' } } as const

  it('delays a message until one to four messages from another sender have overtaken it', async () => {
    const results = await resultsOf(app, options, (t) => write(t, 'AB', '12345'))
    expect(results).toEqual(['AB12345', '1AB2345', '12AB345', '123AB45', '1234AB5'])
  })

  it('adds only one run to those of the delay fault when just one message can overtake another', async () => {
    const both = { ...options, faults: ['delay', 'overtake'] } as const
    expect(await resultsOf(app, both, (t) => write(t, 'A', '1'))).toEqual(['A1', '1A', '1A'])
  })

  it('is reported as a race when it causes a failure, even if a delay or a crash would cause the same failure', async () => {
    const scenario = async (t: Harness) => {
      log = []
      refOf(t.nodes[0], Relay, 'r').tell('Go')
      await t.clock.advance(100)
      refOf(t.nodes[0], Pen, 'q').tell({ notes: 'BC' })
      await t.clock.advance(1_000)
      expect(log.join('')).toMatch(/A.*C/)
    }
    const all = { ...one, faults: 'all' } as const
    const error = await exploreApp(app, all, scenario).catch((thrown) => thrown)
    const race =
      /^exploreApp: at book\/x, B from pen\/q and C from pen\/q overtook A from pen\/p, .*This is a race/
    expect(error.message).toMatch(race)
    expect(error.id).toBe('overtake-3.2')
    await expect(exploreApp(app, { ...all, only: error.id }, scenario)).rejects.toThrow(race)
  })

  it('is reported as a delay if no other message overtook the delayed message', async () => {
    const exploring = exploreApp(app, { ...options, delayMs: 5_000 }, async (t) => {
      expect(await write(t, 'A')).toBe('A')
    })
    await expect(exploring).rejects.toThrow(/^exploreApp: delayed A from pen\/0 to book\/x/)
  })

  it('makes exploreApp reject if trying all possible overtakes needs more runs than runsMax allows', async () => {
    const exploring = resultsOf(app, { ...options, runsMax: 2 }, (t) => write(t, 'A', '123'))
    await expect(exploring).rejects.toThrow('needs at least 3 runs, and runsMax is 2')
  })
})

describe('the lag faults of exploreApp', { tags: 'long' }, () => {
  const Hits = GCounterKey.create('hits')
  async function hit(t: Harness): Promise<string> {
    const values = () => t.nodes.map(({ data }) => data.read(Hits)?.value ?? 0).join('')
    const consistency = writeMajority({ timeoutMs: 1_000 })
    const { type } = await t.run(
      t.nodes[0].data.update(Hits, (hits) => hits.increment(), { consistency }),
    )
    await t.clock.advance(100)
    const early = values()
    // A new shard needs the runtime's own keys.
    const notes = await write(t, 'A')
    const later = values()
    await t.clock.advance('3s')
    return `${type} ${notes} ${early} ${later} ${values()}`
  }

  it('delay CRDT replication either to all nodes for delayMs (lag) or briefly to one node (lag-one)', async () => {
    expect(await resultsOf(app, { faults: ['lag', 'lag-one'], delayMs: 3_000 }, hit)).toEqual([
      'UpdateSuccess A 111 111 111',
      'UpdateTimeout A 100 100 111',
      'UpdateSuccess A 101 111 111',
      'UpdateSuccess A 110 111 111',
    ])
  })

  it('produce a failure report that names the delayed replicated write', async () => {
    const exploring = exploreApp(app, { faults: ['lag'] }, async (t) => {
      expect(await hit(t)).toContain('UpdateSuccess')
    })
    await expect(exploring).rejects.toThrow(
      'held back replication, starting with the WriteMajority of hits on node a',
    )
  })
})

describe('the early-crash and late-crash faults of exploreApp', () => {
  const Safe = EntityType.create<'Put' | 'Look'>('safe', ({ id, epoch }) =>
    DurableState.behavior({
      id: `vault-${id}`,
      epoch,
      empty: 0,
      onCommand(count, command: 'Put' | 'Look') {
        log.push(command === 'Put' ? 'ran' : `stored ${count}`)
        return command === 'Put' ? Effect.persist(1, () => void log.push('confirmed')) : Effect.none
      },
    }),
  )
  const account = entity('account', {
    state: 0,
    methods: { add: (self) => ++self.state },
    queries: { total: (self) => self.state },
  })
  const Teller = actor<'Move'>('teller', () =>
    Behaviors.receive(async (_, context) => {
      for (const id of ['x', 'y']) await refOf(context, account, id).add()
      return Behaviors.same
    }),
  )
  const bank = defineApp({ name: 'bank', entities: { safe: Safe, account }, actors: [Teller] })
  const put = async (t: Harness) => {
    log = []
    for (const command of ['Put', 'Look'] as const) {
      refOf(t.nodes[0], Safe, 's').tell(command)
      await t.clock.advance('1s')
    }
    return log.join(', ')
  }

  it('crash the node just before (early-crash) or just after (late-crash) a store write takes effect', async () => {
    expect(await resultsOf(bank, { ...one, faults: ['early-crash', 'late-crash'] }, put)).toEqual([
      'ran, confirmed, stored 1',
      'ran, stored 0',
      'ran, stored 1',
    ])
  })

  it('produce a failure report that names the message that caused the interrupted store write', async () => {
    const exploring = exploreApp(bank, { ...one, faults: ['early-crash'] }, async (t) => {
      expect(await put(t)).toContain('stored 1')
    })
    await expect(exploring).rejects.toThrow(
      'after safe/s handled Put, before its store write had landed',
    )
  })

  it('produce a failure report that names the reminder that caused the interrupted store write', async () => {
    const alarm = entity('alarm', {
      state: { rings: 0 },
      methods: { set: (self) => self.remind('ring', '1s') },
      queries: { rings: (self) => self.state.rings },
      reminders: { ring: (self) => void (self.state.rings = log.push('ring')) },
    })
    const alarms = defineApp({ name: 'alarms', entities: { alarm } })
    const exploring = exploreApp(alarms, { ...one, faults: ['early-crash'] }, async (t) => {
      log = []
      await t.client.alarm('a').set()
      await t.client.alarm('a').rings()
      await t.clock.advance('30s')
      await t.client.alarm('a').rings()
      expect(log).toEqual(['ring'])
    })
    await expect(exploring).rejects.toThrow('after alarm/a handled the reminder ring, before')
  })

  it(
    "can crash an actor's node between two entity calls that the actor makes",
    { tags: 'long' },
    async () => {
      const exploring = exploreApp(bank, { faults: ['early-crash'] }, async (t) => {
        refOf(t.nodes[2], Teller).tell('Move')
        await t.clock.advance('20s')
        expect(await t.client.account('x').total()).toBe(await t.client.account('y').total())
      })
      await expect(exploring).rejects.toThrow(
        'crashed node c while teller was calling add of account/y',
      )
    },
  )
})

it(
  "exploreApp places the first actors of two types on different nodes, and away from the singletons' node if faults is 'all'",
  { tags: 'long' },
  async () => {
    const nodesOf = async (t: Harness) => {
      await write(t, 'A')
      return t
        .messages()
        .map(({ node }) => node)
        .join('')
    }
    expect((await resultsOf(app, { only: 'lose-2' }, nodesOf))[0]).toBe('ab')
    expect((await resultsOf(app, { only: 'lose-2', faults: 'all' }, nodesOf))[0]).toBe('bc')
  },
)

describe('the depth option and run selection of exploreApp', () => {
  const options = { ...one, faults: ['lose'], depth: 2 } as const
  const scenario = async (t: Harness) => void (await write(t, 'ABC'))

  it('with depth: 2, exploreApp tries every pair of faults after it has tried the single faults', async () => {
    const results = await resultsOf(app, options, (t) => write(t, 'ABC'))
    expect(results.slice(0, 4)).toEqual(['ABC', 'BC', 'AC', 'AB'])
    expect(results.slice(4).sort()).toEqual(['A', 'B', 'C'])
  })

  it("with depth: 2, exploreApp's result has the field `untried`, which counts the fault pairs skipped because of runsMax", async () => {
    expect(await exploreApp(app, { ...options, runsMax: 4 }, scenario)).toEqual({
      runs: 4,
      untried: 2,
    })
    expect(await exploreApp(app, { ...one, faults: ['lose'] }, scenario)).toStrictEqual({ runs: 3 })
  })

  it('with depth: 2, exploreApp reports both faults of a failing pair, and the reported id reproduces the failure', async () => {
    const failing = async (t: Harness) => expect(await write(t, 'ABC')).not.toBe('B')
    const error = await exploreApp(app, options, failing).catch((thrown) => thrown)
    const both = 'lost A from pen/0 to book/x; then lost C from pen/0 to book/x'
    expect(error.message).toContain(both)
    expect(error.id).toBe('lose-2+lose-4')
    await expect(exploreApp(app, { ...options, only: error.id }, failing)).rejects.toThrow(both)
  })

  it.each<[object, string]>([
    [{ depth: 3 }, 'depth must be 1 or 2, got 3'],
    [{ faults: 'every' }, 'got "every"'],
    [{ only: 3 }, 'only must be the id of a run'],
    [{ only: 'lose-2+lose-2' }, 'no run "lose-2+lose-2"'],
    [{ only: 'lose-2+lose-3+lose-4' }, 'no run "lose-2+lose-3+lose-4"'],
    [{ faults: 'all', only: 'overtake-2.5' }, 'no run "overtake-2.5"'],
  ])('exploreApp rejects an invalid depth, fault list or run id: %j', async (wrong, message) => {
    await expect(exploreApp(app, { ...options, ...wrong }, scenario)).rejects.toThrow(message)
  })
})

it.each([
  ['true', [['exploreApp(notes): run 2 of about 3']]],
  ['', []],
])(
  'exploreApp prints its progress after ten seconds, but only if the output is a terminal (FORCE_TTY: %j)',
  async (isTerminal, lines) => {
    let seconds = 0
    vi.stubEnv('FORCE_TTY', isTerminal)
    vi.spyOn(process, 'uptime').mockImplementation(() => seconds)
    const printed = vi.spyOn(console, 'error').mockImplementation(() => {})
    await exploreApp(app, { ...one, faults: ['lose'] }, async (t) => {
      seconds += 4
      await write(t, 'ABC')
    })
    expect(printed.mock.calls).toEqual(lines)
  },
)

it.each(['delay', 'overtake'] as const)(
  "exploreApp's failure report explains that the retry of a delayed call can arrive before the first attempt (fault: %s)",
  async (fault) => {
    const ledger = entity('ledger', { state: 0, methods: { add: (self) => ++self.state } })
    const Clerk = actor<'Go'>('clerk', () =>
      Behaviors.receive(async (_, context) => {
        log.push(`${await refOf(context, ledger, 'l').add()}`)
        return Behaviors.same
      }),
    )
    const office = defineApp({ name: 'office', entities: { ledger }, actors: [Clerk] })
    const exploring = exploreApp(office, { nodes: 1, faults: [fault] }, async (t) => {
      log = []
      refOf(t.nodes[0], Clerk).tell('Go')
      await t.clock.advance('1s')
      const early = log.join()
      await t.clock.advance('3s')
      expect({ early, late: log.join() }).toEqual({ early: '1', late: '1' })
    })
    await expect(exploring).rejects.toThrow(
      /delayed add from clerk.*that retry can arrive first[^]*late: '1' } to[^]*\(retry\) → ledger\/l/,
    )
  },
)
