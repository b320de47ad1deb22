/** Four releases of one app are deployed and rolled back under faults, while clients change and find its entities. */
import { defineApp, entity, type Self } from 'troupe'
import type { SimulateAppOptions } from 'troupe/test'
import { expect } from 'vitest'
import { complaints } from '../troupe/app/watched-store.ts'
import { simulateBoth } from './simulate-both.ts'

interface Board {
  owner: string
  /** The applied operations. Release 4 renames it to `applied`. */
  ops?: number[]
  applied?: number[]
  /** From release 2: how many operations a release with this field has applied. */
  count?: number
  /** The operations whose task has committed, and those whose send has arrived. */
  done: number[]
  heard: number[]
}

const IDS = ['b0', 'b1', 'b2', 'b3', 'b4', 'b5', 'b6', 'b7']
const OWNERS = ['ann', 'bob']
const ownerOf = (op: number) => OWNERS[op % 2]!
const opsOf = (state: Board) => (state.applied ?? state.ops)!
const sorted = (ops: number[]) => ops.toSorted((a, b) => a - b)

/** Release 2 adds fields, 3 adds an index and a second name, and 4 raises the version. */
function releaseOf(n: number) {
  const list = n < 4 ? 'ops' : 'applied'
  const board = entity('board', {
    state: { owner: '', [list]: [], done: [], heard: [], ...(n >= 2 && { count: 0 }) } as Board,
    collections: { cards: {} as { labels?: string[] } },
    ...(n >= 2 && { defaults: { count: 0 }, rowDefaults: { cards: { labels: [] } } }),
    ...(n >= 4 && {
      version: 2,
      indexVersion: 1,
      migrate: ({ ops, ...rest }: Board): Board => ({ ...rest, applied: ops! }),
    }),
    indexes: {
      byOwner: (state: Board) => [state.owner] as const,
      ...(n >= 3 && { byCount: (state: Board) => [state.count!] as const }),
    },
    methods: {
      async apply(self, op: number): Promise<number> {
        const cards = self.collection('cards')
        const previous = await cards.get(String(self.state[list]!.at(-1)))
        if (n >= 2 && previous !== undefined && !previous.labels) throw new Error('no labels')
        cards.set(String(op), n >= 2 ? { labels: ['new'] } : {})
        self.state[list]!.push(op)
        self.state.owner = ownerOf(op)
        if (n >= 2) self.state.count!++
        self.start('work', { key: String(op) })
        self.send(board, self.id).hear(op)
        return n
      },
      hear: (self, op: number): void => void self.state.heard.push(op),
      async cards(self) {
        const rows = await all(self.collection('cards').entries())
        return Object.fromEntries(rows.map(([op, { labels }]) => [op, labels]))
      },
    },
    tasks: {
      work: {
        async run(task) {
          await new Promise((resolve) => setTimeout(resolve, 3_000))
          await task.commit((self: Self<Board>) => {
            self.state.done.push(Number(task.key))
            self.cancelTask('work', { key: task.key })
          })
        },
      },
    },
  })
  return defineApp({ name: 'boards', entities: { board, ...(n >= 3 && { wall: board }) } })
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = []
  for await (const item of items) list.push(item)
  return list
}

const codeOf = (error: unknown) => (error as { code: string }).code

/** Resolves with how often each situation was reached. */
export async function simulateDeploys(options: SimulateAppOptions) {
  const reached: Record<string, number> = {}
  const count = (situation: string) => void (reached[situation] = (reached[situation] ?? 0) + 1)
  const releases = [1, 2, 3, 4].map(releaseOf)
  const name = 'deploys and rollbacks lose no confirmed change'
  // After a rollback, a node reports each state of a newer version that it cannot load.
  const fixed = { name, logger: complaints().logger, strict: false }
  await simulateBoth(releases[0]!, { ...fixed, ...options }, async (t) => {
    const { random } = t
    /** By entity, then by operation: the release that has confirmed it, or undefined while it is in doubt. */
    const model = new Map(IDS.map((id) => [id, new Map<number, number | undefined>()]))
    const confirmed = (id: string) => [...model.get(id)!].flatMap(([op, n]) => (n ? op : []))
    let [nextOp, current, highest] = [0, 1, 1]
    const run = { isOver: false }

    const apply = async (id: string) => {
      const op = nextOp++
      model.get(id)!.set(op, undefined)
      try {
        const n = await t.client.board(id, { timeout: '2m' }).apply(op)
        if ([...model.get(id)!.values()].some((before) => before! > n))
          count('changed after a rollback')
        model.get(id)!.set(op, n)
        count(`confirmed by release ${n}`)
      } catch (error) {
        const isTooNew = codeOf(error) === 'STATE_TOO_NEW' && highest === 4
        if (!isTooNew && !/^(CALL_TIMED_OUT|CALL_EXPIRED|NODE_STOPPED)$/.test(codeOf(error)))
          throw error
        count(codeOf(error))
      }
    }

    /** One page is one snapshot. It has every entity once, in order, with all that was confirmed before the request. */
    const find = async (client: typeof t.client) => {
      const before = new Map(IDS.map((id) => [id, confirmed(id)]))
      const found = await all(client.board.find('byOwner'))
      expect(found.map(({ id }) => id).toSorted()).toEqual(IDS)
      const positions = found.flatMap((each) => {
        try {
          const { id, state } = each
          expect(opsOf(state)).toEqual(expect.arrayContaining(before.get(id)!))
          expect(state.owner).toBe(ownerOf(opsOf(state).at(-1)!))
          return `${state.owner} ${id}`
        } catch (error) {
          if (codeOf(error) !== 'STATE_TOO_NEW' || highest < 4) throw error
          return (count('found a newer state'), [])
        }
      })
      expect(positions).toEqual(positions.toSorted())
      count('found')
    }

    await Promise.all(IDS.map(apply))
    await find(t.client)
    await t.settled()
    const steps = Array.from({ length: 4 }, () => ({
      n: 1 + random.below(t.seed % 2 === 0 ? 4 : 3),
      nodes: random.below(2) === 0 ? undefined : [t.nodes[random.below(3)]!.name],
      pauseMs: random.below(8_000),
    }))
    const deploy = async () => {
      for (const { n, nodes, pauseMs } of t.workload('deploys', steps)) {
        highest = Math.max(highest, n)
        await t.deploy(releases[n - 1]!, nodes && { nodes })
        count(`${nodes ? 'partial ' : ''}${n < current ? 'rollback' : 'deploy'}`)
        current = n
        await t.clock.advance(pauseMs)
      }
    }
    const repeat = async (act: () => Promise<void>) => {
      while (!run.isOver) await act().then(() => t.clock.advance(random.below(4_000)))
    }
    await Promise.all([
      Promise.all([t.faults({ duration: '60s' }), deploy()]).finally(() => (run.isOver = true)),
      // The first entity stays as release 1 has stored it.
      ...[0, 1].map(() => repeat(() => apply(IDS[1 + random.below(IDS.length - 1)]!))),
      repeat(() =>
        find(t.nodes[random.below(3)]!.client).catch((error: unknown) => {
          if (!/^(STORE_UNAVAILABLE|NODE_STOPPED)$/.test(codeOf(error))) throw error
        }),
      ),
    ])

    const client = await t.deploy(releases[Math.max(highest, 3) - 1]!)
    await t.settled()
    await t.clock.advance('35s')
    expect(t.errors.filter((error) => highest < 4 || codeOf(error) !== 'STATE_TOO_NEW')).toEqual([])
    await find(client)
    const counts = await all(client.board.find('byCount', []))
    expect(counts.map(({ id }) => id).toSorted()).toEqual(IDS)
    for (const { id, state } of counts) {
      const [ops, known] = [opsOf(state), model.get(id)!]
      expect(state).toEqual((await t.inspect('board', id)).state)
      expect(sorted(ops)).toEqual(
        [...known.keys()].filter((op) => known.get(op) ?? ops.includes(op)),
      )
      expect([sorted(state.done), state.heard]).toEqual([sorted(ops), ops])
      const cards = await client.board(id).cards()
      expect(Object.keys(cards).map(Number)).toEqual(sorted(ops))
      for (const op of confirmed(id)) expect(cards[op]).toEqual(known.get(op)! >= 2 ? ['new'] : [])
      expect(state.count).toBe(Object.values(cards).flat().length)
      const same = await all(client.board.find('byCount', [state.count!]))
      expect(same.map((each) => each.id)).toContain(id)
    }
  })
  return reached
}
