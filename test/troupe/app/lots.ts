/** An app of auction lots, whose prices are mirrored while they are open. */
import { MetricSources } from '@troupe/actor/spi'
import {
  type AppNode,
  defineApp,
  entity,
  type Mirror,
  mirror,
  type NodeContext,
  UserError,
} from 'troupe'
import { memoryStore, type Write } from 'troupe/persistence'
import { testApp, type TestAppOptions } from 'troupe/test'
import type { RunningNode } from '../../../packages/troupe/src/node/running-node.ts'

export type Lot = { cents: number; isOpen: boolean; views: number; notes: string }

export const priceOf = (lot: Lot) => (lot.isOpen ? lot.cents : undefined)
export const Prices = mirror('prices', priceOf)

export const lotWith = (...mirrors: Mirror<Lot, unknown>[]) =>
  entity('lot', {
    state: { cents: 0, isOpen: true, views: 0, notes: '' },
    mirrors,
    methods: {
      bid(self, cents: number) {
        self.state.cents = cents
        if (cents < 0) throw new UserError('NEGATIVE')
      },
      note: (self, notes: string) => void (self.state.notes = notes),
      view: (self) => void self.state.views++,
      close: (self) => void (self.state.isOpen = false),
      remove: (self) => self.delete(),
      sync: (self, id: string): Promise<boolean> => Prices.sync(self, id),
    },
  })

export const appWith = (...mirrors: Mirror<Lot, unknown>[]) =>
  defineApp({ name: 'shop', entities: { lot: lotWith(...mirrors) } })

export const lots = appWith(Prices)

/** Starts `app` on a store whose next write of a lot can be replaced, and which counts its reads. */
export async function startLots(app = lots, options: TestAppOptions<unknown> = {}) {
  const store = (options.store as ReturnType<typeof memoryStore> | undefined) ?? memoryStore()
  const [write, peek] = [store.write.bind(store), store.peek!.bind(store)]
  const hooks = { nextWrite: undefined as undefined | ((land: () => Promise<unknown>) => unknown) }
  const counts = { peeks: 0 }
  store.write = async (change: Write) => {
    const act = change.id.startsWith('lot|') ? hooks.nextWrite : undefined
    if (act === undefined) return await write(change)
    hooks.nextWrite = undefined
    return (await act(() => write(change))) as never
  }
  store.peek = (id) => (counts.peeks++, peek(id))
  const errors: Record<string, unknown>[] = []
  const error = (fields: object) => void errors.push({ ...fields })
  const logger = { trace() {}, debug() {}, info() {}, warn() {}, error, child: () => logger }
  const t = await testApp(app, { strict: false, logger, ...options, store })
  return Object.assign(t, {
    raw: store,
    hooks,
    counts,
    errors,
    /** The content of each running node's replica. */
    shown: (key: Mirror<Lot, unknown> = Prices) =>
      t.nodes.filter((node) => node.isRunning).map(({ data }) => data.read(key)?.toJSON() ?? {}),
    /** Passes the time of one periodic scan. A single long step would be skipped as idle. */
    async passScan() {
      await t.clock.advance('60s')
      await t.clock.advance('2s')
    },
    async ownerOf(id: string) {
      const { node } = await t.inspect('lot', id)
      return t.nodes.find(({ name }) => name === node)!
    },
  })
}

/** Lowers the memory limit of a node's mirrors. In a dependency's factory, that precedes the first scan. */
export function limitMirrors(node: NodeContext, bytesMax: number): void {
  for (const { memory } of (node as RunningNode).mirrors.copiers.values())
    Object.assign(memory, { bytesMax })
}

export const thrice = <T>(value: T) => [value, value, value]

export function figureOf({ system }: Pick<AppNode, 'system'>, name: string): unknown {
  let value: unknown
  MetricSources.get(system).subscribe(({ figures, counts }) => {
    value ??= figures.find(([each]) => each === name)?.[2](counts())
  })
  return value
}
