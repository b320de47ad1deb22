// The part of the `calls` fixtures that release 0.13.0 added: absent fields, more kinds of receipts, and stream cursors.
import assert from 'node:assert/strict'
import { entity, UserError } from 'troupe'
import type { startTill } from './till.ts'

type Client = Awaited<ReturnType<typeof startTill>>['node']['client']

/** The app's first two releases write the fixture, and the third one reads it. */
export type AppRelease = 1 | 2 | 3

interface Tab {
  total: number
  bonus?: number
  added?: string
}

const INITIAL: Readonly<Record<AppRelease, Tab>> = {
  1: { total: 0 },
  2: { total: 0, bonus: 5 },
  3: { total: 0, bonus: 5, added: 'filled' },
}

export const KEYED = { idempotencyKey: 'clé' }

/** Before the third release, `draw` and `buy` fail. */
export function defineTab(release: AppRelease) {
  const wallet = entity('wallet', {
    state: { cents: 0 },
    methods: { add: (self, cents: number) => (self.state.cents += cents) },
  })
  const tab = entity('tab', {
    version: Math.min(release, 2),
    migrate: (state) => state as Tab,
    state: INITIAL[release],
    streams: { log: '' },
    queries: { get: (self) => self.state },
    methods: {
      add: (self) => ++self.state.total,
      total: (self) => self.state.total,
      dropBonus: (self) => delete self.state.bonus,
      raiseBonus: (self) => ++self.state.bonus!,
      log: (self, entry: string) => self.append('log', entry),
      remove: (self) => self.delete(),
      draw(self) {
        const uuid = self.uuid()
        if (release < 3) throw new UserError('HELD', 'held back for the fixture', { uuid })
        return uuid
      },
      async buy(self) {
        await self.call(wallet, 'buyer').add(-1)
        if (release === 3) return
        await self.call(wallet, 'buyer').add(1)
        throw new UserError('REFUNDED', 'épuisé')
      },
    },
  })
  return { tab, wallet }
}

/** Runs on the second release, after the first one has stored the tab `migrated`. Returns what a caller would keep. */
export async function fillTabs({ tab }: Client) {
  assert.equal(await tab('migrated').add(), 2)
  await tab('deleted').dropBonus()
  await tab('complete').add()

  assert.equal(await tab('unchanged', KEYED).total(), 0)
  await tab('unchanged').add()
  await assert.rejects(tab('refunded', KEYED).buy(), { code: 'REFUNDED' })
  const uuid = await tab('drawn', KEYED)
    .draw()
    .then(assert.fail, ({ details }) => details.uuid as string)

  const cursors = () => Array.fromAsync(tab.stream('logged', 'log'), ({ cursor }) => cursor)
  await tab('logged').log('erased')
  const [staleCursor] = await cursors()
  await tab('logged').remove()
  for (const entry of ['first', 'second']) await tab('logged').log(entry)
  return { uuid, staleCursor, cursors: await cursors() }
}
