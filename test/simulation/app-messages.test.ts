import { actor, defineApp, entity, refOf } from 'troupe'
import { Behaviors } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import type { SimulatedApp, TestNode } from 'troupe/test'
import { expect, it } from 'vitest'
import { useSeed } from '../kits/simulation.ts'
import { seeds } from './seeds.ts'
import { simulateBoth } from './simulate-both.ts'

/** `from` is one life of a node, and `n` counts its messages to the actor `to`. */
interface Note {
  readonly to: string
  readonly from: string
  readonly n: number
  readonly act: 'Work' | 'Throw' | 'Passivate'
}

/** What one seed has chosen and seen. */
class Run {
  readonly t: SimulatedApp
  readonly workMs: number
  readonly openMs: number
  readonly closeMs: number
  /** By `to from`. */
  readonly sent = new Map<string, number>()
  readonly handled = new Map<string, number[]>()
  /** By actor: how many of its next opens fail. */
  readonly failingOpens = new Map<string, number>()
  /** Sharded actors whose opens have failed for so long that they may have lost messages. */
  readonly broken = new Set<string>()
  readonly #failedInARow = new Map<string, number>()

  constructor(t: SimulatedApp) {
    this.t = t
    this.workMs = this.pick([0, 5, 60])
    this.openMs = this.pick([0, 50, 50, 3_000, 12_000])
    this.closeMs = this.pick([0, 50, 50, 3_000, 12_000])
  }

  /** A sharded actor keeps its tells for five starts, and the others for any number. */
  opened(name: string, hasFailed: boolean): void {
    const failed = hasFailed ? (this.#failedInARow.get(name) ?? 0) + 1 : 0
    this.#failedInARow.set(name, failed)
    if (failed >= 5 && name.startsWith('room/')) this.broken.add(name)
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.t.random.below(choices.length)]!
  }

  next(to: string, from: string): Note {
    const n = this.sent.get(`${to} ${from}`) ?? 0
    this.sent.set(`${to} ${from}`, n + 1)
    const dice = this.t.random.below(200)
    return { to, from, n, act: dice < 3 ? 'Throw' : dice < 5 ? 'Passivate' : 'Work' }
  }

  handle({ to, from, n, act }: Note): void {
    const handled = this.handled.get(`${to} ${from}`) ?? []
    this.handled.set(`${to} ${from}`, handled)
    handled.push(n)
    if (act === 'Throw') throw new Error('a bad note')
  }
}

let run: Run | undefined
const sleep = (ms = 0) => new Promise((resolve) => setTimeout(resolve, ms))

function worker(name: string, isSlow: boolean, passivate?: () => void) {
  const resource = {
    async open() {
      await sleep(isSlow ? run?.openMs : 0)
      const failing = run?.failingOpens.get(name) ?? 0
      run?.failingOpens.set(name, Math.max(failing - 1, 0))
      run?.opened(name, failing > 0)
      if (failing > 0) throw new Error('connection refused')
    },
    close: async () => void (await sleep(isSlow ? run?.closeMs : 0)),
  }
  const handle = (note: Note) => {
    run!.handle(note)
    if (note.act === 'Passivate') passivate?.()
    return Behaviors.same
  }
  return Behaviors.withResource(resource, () =>
    Behaviors.receive<Note>((note) =>
      run!.workMs === 0 ? handle(note) : sleep(run!.workMs).then(() => handle(note)),
    ),
  )
}

const Local = actor('local', ({ name }) => worker(`local/${name}`, false))
const Single = actor('single', () => worker('single', true), { singleton: true })
const Room = EntityType.create<Note>('room', (room) =>
  worker(`room/${room.id}`, room.id.startsWith('slow'), () => room.passivate()),
)
const account = entity('account', {
  state: { notes: 0 },
  methods: {
    note(self, note: Note) {
      run!.handle(note)
      self.state.notes++
    },
  },
})
const ROOMS = ['slow1', 'slow2', 'quick1', 'quick2', 'quick3', 'rare']
const app = defineApp({
  name: 'notes',
  entities: {
    room: { type: Room, settings: { shards: 6, passivateAfterMs: 1_000, entitiesMax: 4 } },
    account,
  },
  actors: [Local, Single],
})
type Node = TestNode<typeof app.entities>

/** Sends from one life of a node, until the result is called. That waits for open calls, as a drain does. */
function traffic(run: Run, node: Node, from: string): () => Promise<unknown> {
  let isOn = true
  const repeat = async (pauseMs: () => number, send: () => unknown) => {
    for (; isOn; await run.t.clock.advance(pauseMs())) await send()
  }
  const tell = () => {
    const id = run.pick(ROOMS)
    if (id === 'rare' && run.t.random.below(10) > 0) return
    for (let burst = run.t.random.below(20) === 0 ? 20 : 1; burst > 0; burst--)
      refOf(node, Room, id).tell(run.next(`room/${id}`, from))
  }
  const call = async () => {
    const id = run.pick(['ann', 'bob'])
    const note = run.next(`account/${id}`, from)
    const failure = await node.client
      .account(id)
      .note(note)
      .then(() => {}, String)
    if (note.act !== 'Throw') expect(failure).toBeUndefined()
  }
  const loops = Promise.all([
    repeat(() => 1 + run.t.random.below(300), tell),
    repeat(
      () => 400,
      () => refOf(node, Local).tell(run.next(`local/${node.name}`, from)),
    ),
    repeat(
      () => 1 + run.t.random.below(600),
      () => refOf(node, Single).tell(run.next('single', from)),
    ),
    repeat(() => 700, call),
  ])
  return () => ((isOn = false), loops)
}

it.each(['its seeds', 'seed 270040034'])(
  'actors handle each message once and in order despite exceptions, slow resource setup and deploys, unless the setup keeps failing: %s',
  async (which) => {
    if (which !== 'its seeds') useSeed(270040034)
    const options = { name: 'app messages', nodes: 3, seeds: seeds(300, 4), strict: false }
    await simulateBoth(app, options, async (t) => {
      const r = (run = new Run(t))
      try {
        let lives = 0
        const send = (node: Node) => traffic(r, node, `${node.name}${lives++}`)
        const stops = new Map<Node, () => Promise<unknown>>(
          t.nodes.map((node) => [node, send(node)]),
        )
        const steps = r.pick<Node[][]>([
          t.nodes.map((node) => [node]),
          t.nodes.toReversed().map((node) => [node]),
          [[t.nodes[0], r.pick([t.nodes[1], t.nodes[2]])]],
        ])
        const isScaleDown = steps.length === 1
        for (const nodes of steps) {
          const name = r.pick([
            'single',
            `local/${t.nodes[2].name}`,
            ...ROOMS.map((id) => `room/${id}`),
          ])
          const failures = r.pick([1, 3, name.startsWith('room/quick') ? 8 : 2])
          if (!r.failingOpens.get(name)) r.failingOpens.set(name, failures)
          await t.clock.advance(t.random.below(3_000))
          // A second node goes on sending for a while, and leaves with messages in its buffers.
          const leave = async (node: Node, i: number) => {
            await t.clock.advance(i * r.pick([0, 1_500]))
            await t.run(stops.get(node)!())
            await node.leave()
          }
          await Promise.all(nodes.map(leave))
          if (isScaleDown) continue
          await nodes[0]!.restart()
          stops.set(nodes[0]!, send(nodes[0]!))
        }
        await t.clock.advance('2s')
        await t.run(Promise.all([...stops.values()].map((stop) => stop())))

        // The backlogs need no more slow opens and closes.
        Object.assign(r, { openMs: 0, closeMs: 0, workMs: 0 })
        const isOver = ([key, count]: [string, number]) =>
          r.handled.get(key)?.length === count || r.broken.has(key.split(' ')[0]!)
        for (let waited = 0; waited < 60 && ![...r.sent].every(isOver); waited++)
          await t.clock.advance('1s')
        await t.clock.advance('2s')
        for (const [key, count] of r.sent) {
          const all = Array.from({ length: count }, (_, n) => n)
          const handled = r.handled.get(key) ?? []
          const isBroken = r.broken.has(key.split(' ')[0]!)
          const expected = isBroken ? all.filter((n) => handled.includes(n)) : all
          expect(handled, key).toEqual(expected)
        }
      } finally {
        run = undefined
      }
    })
  },
  3_000_000,
)
