/** An operator who retries, drops and purges during the storm of `app-work.ts`. Requests are also delayed and repeated. */
import assert from 'node:assert/strict'
import type { PersistenceStore } from 'troupe/persistence'
import type { Simulation } from 'troupe/testkit/simulator'
import type { Repair } from '../../packages/troupe/src/record/protocol.ts'
import type { RunningNode } from '../../packages/troupe/src/node/running-node.ts'
import type {
  RawRecord,
  WorkCursor,
  WorkItem,
  WorkPage,
} from '../../packages/troupe/src/client/repair-reports.ts'
import type { Backend } from '../../packages/troupe/src/test/backend.ts'
import type { TrayState } from './app-work-entities.ts'

const EXPECTED =
  /^(NODE_STOPPED|NODE_IS_DOWN|CALL_TIMED_OUT|CALL_EXPIRED|MAILBOX_FULL|NOT_FOUND|REPAIR_REFUSED|STATE_TOO_NEW|STATE_UNREADABLE)$/

export class Operator {
  readonly #simulation: Simulation
  readonly #backend: Backend
  readonly #store: PersistenceStore
  readonly #count: (situation: string) => void
  readonly #dropped = new Set<string>()
  /** Reminders that were seen and never asked to be dropped. */
  readonly #spared = new Set<string>()
  readonly #recreated: string[] = []
  #turn = 0

  constructor(
    simulation: Simulation,
    backend: Backend,
    store: PersistenceStore,
    count: (situation: string) => void,
  ) {
    this.#simulation = simulation
    this.#backend = backend
    this.#store = store
    this.#count = count
  }

  async work(ledgers: readonly string[], durationMs: number): Promise<void> {
    const { clock, workload } = this.#simulation
    const random = this.#simulation.random('repairs')
    const tasks = Array.from({ length: 12 }, (_, n) => ({
      n,
      atMs: random.below(durationMs),
      lateMs: random.below(20_000),
      sends: random.below(2) === 0 ? 4 : 80,
    }))
    await Promise.all(
      workload('repairs', tasks).map(async ({ n, atMs, lateMs, sends }) => {
        await clock.advance(atMs)
        if (n % 3 === 0) await this.#unblock(`${n}`, sends)
        else if (n % 3 === 1) await this.#dropSpare(ledgers[n % ledgers.length]!, `${n}`, lateMs)
        else await this.#purge(`${n}`, lateMs)
      }),
    )
  }

  /** Without faults. It drops what is still stuck. */
  async check(): Promise<void> {
    const listed = new Set((await this.#list('ledger')).map(({ workId }) => workId))
    for (const workId of this.#spared)
      assert.ok(listed.has(workId), `${workId} was lost to a repair of other work`)
    for (const item of await this.#list('ledger')) if (item.name === 'spare') await this.#drop(item)
    for (let round = 0, left; (left = await this.#list('desk')).length > 0; round++) {
      assert.ok(round < 40, 'sends are still stuck after their drop')
      for (const item of left) if (item.name === 'jam') await this.#drop(item)
      await this.#simulation.clock.advance('10s')
    }
    const stateOf = async <State>(type: string, id: string) =>
      (await this.#through((node) => node.inspect(type, id)))?.state as State
    for (const id of await this.#store.ids({ tag: 'desk', limit: 99 })) {
      const name = id.slice('desk|'.length)
      const all = Array.from({ length: await stateOf<number>('desk', name) }, (_, i) => i)
      assert.deepEqual(
        await stateOf<TrayState>('tray', name),
        all,
        `a drop disturbed the sends of ${id}`,
      )
    }
    for (const id of this.#recreated)
      assert.ok(
        (await stateOf<string[]>('file', id)).includes('new'),
        `a late purge erased file ${id}`,
      )
  }

  async #unblock(id: string, count: number): Promise<void> {
    await this.#call('desk', id, 'fill', count)
    for (const [i, item] of (await this.#list('desk'))
      .filter((each) => each.id === id && each.name === 'jam')
      .entries()) {
      if (i === 0) await this.#through((node) => node.repair({ ...item, action: 'Retry' }))
      await this.#drop(item)
    }
  }

  /** Beside the calls, sends and reminders of a ledger, which must not notice. */
  async #dropSpare(id: string, key: string, lateMs: number): Promise<void> {
    const find = async () =>
      (await this.#list('ledger')).find((item) => item.name === 'spare' && item.key === key)
    const first = (await this.#call('ledger', id, 'spare', key)) && (await find())
    if (!first) return
    await this.#drop(first)
    const second = (await this.#call('ledger', id, 'spare', key)) && (await find())
    if (second) this.#spared.add(second.workId)
    await this.#deliverLate('ledger', id, { action: 'Drop', workId: first.workId }, lateMs)
  }

  async #purge(id: string, lateMs: number): Promise<void> {
    const file = { type: 'file', id }
    if (!(await this.#call('file', id, 'put', 'old'))) return
    const record = await this.#through((node) => node.repair({ ...file, action: 'Record' }))
    if (record === undefined) return
    const repair = { action: 'Purge', generation: (record as RawRecord).generation } as const
    if ((await this.#through((node) => node.repair({ ...file, ...repair }))) === undefined) return
    const left = await this.#store.peek!(`file|${id}`)
    assert.ok(
      left.state === undefined || left.generation > repair.generation,
      `file ${id} survived its purge`,
    )
    this.#count('purged')
    if (await this.#call('file', id, 'put', 'new')) this.#recreated.push(id)
    await this.#deliverLate('file', id, repair, lateMs)
  }

  async #drop(item: WorkItem): Promise<void> {
    if ((await this.#through((node) => node.repair({ ...item, action: 'Drop' }))) === undefined)
      return
    this.#dropped.add(item.workId)
    this.#count('dropped')
  }

  async #deliverLate(type: string, id: string, repair: Repair, lateMs: number): Promise<void> {
    await this.#simulation.clock.advance(lateMs)
    await this.#through(async ({ caller, system }) =>
      caller.ref(type, id).tell({ type: 'Repair', repair, replyTo: system.ignoreRef }),
    )
  }

  /** Incomplete if a request fails. */
  async #list(type: string): Promise<WorkItem[]> {
    const dropped = new Set(this.#dropped)
    const items: WorkItem[] = []
    for (let after: WorkCursor | null | undefined; after !== null;) {
      const query = { type, isFailing: false, after }
      const page = (await this.#through((node) => node.repair({ action: 'List', query }))) as
        | WorkPage
        | undefined
      assert.deepEqual(page?.unreadable ?? [], [])
      items.push(...(page?.work ?? []))
      after = page?.next ?? null
    }
    for (const { workId } of items)
      assert.ok(!dropped.has(workId), `${workId} came back after its drop`)
    return items
  }

  async #call(type: string, id: string, method: string, ...args: unknown[]): Promise<boolean> {
    return (
      (await this.#through((node) => node.call({ type, id, method, args }).then(() => true))) ??
      false
    )
  }

  /** Undefined if the request was refused, or its outcome is unknown. */
  async #through<T>(request: (node: RunningNode) => Promise<T>): Promise<T | undefined> {
    const running = this.#backend.machines.filter(({ node }) => node !== undefined)
    const machine = running[this.#turn++ % running.length]
    try {
      return machine && (await machine.whileRunning(request(machine.node!)))
    } catch (error) {
      if (EXPECTED.test((error as { code?: string }).code ?? '')) return undefined
      throw error
    }
  }
}
