// The app that `troupe start` runs on both sides.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineApp, entity, UserError } from 'troupe'
import { GCounterKey, writeMajority } from 'troupe/replicator'
import { z } from 'zod'

const side = process.env['SIDE']!
const Visits = GCounterKey.create('visits')

const box = entity('box', {
  state: { writes: 0, value: undefined as unknown },
  tags: () => ['full'],
  schemas: { refuse: [z.string()] },
  methods: {
    put(self, value: unknown) {
      self.state.value = value
      return ++self.state.writes
    },
    get: (self) => self.state,
    refuse(_self, why: string): void {
      throw new UserError('REFUSED', 'on purpose', { why })
    },
    crash: (): void => assert.fail('on purpose'),
    stall: () => sleep(2_000),
  },
})

const ledger = entity('ledger', {
  state: [] as { entry: string; route: string }[],
  methods: {
    note: (self, entry: string, from: string) =>
      void self.state.push({ entry, route: `${from} to ${side}` }),
    get: (self) => self.state,
  },
})

const clerk = entity('clerk', {
  state: {},
  methods: {
    side: () => side,
    send: (self, to: string, entry: string) => self.send(ledger, to).note(entry, side),
    call: (self, to: string, entry: string) => self.call(ledger, to).note(entry, side),
    /** If `from` hosts the clerk, notes its id in the ledger `to` once the other side does. */
    noteAfterMove(self, from: string, to: string) {
      if (from === side) self.remind('moved', 0, { every: 500, key: `${from} ${to}` })
      return from === side
    },
    remindLater: (self) => self.remind('moved', '30d'),
  },
  reminders: {
    moved(self, key = '') {
      const [from = '', to = ''] = key.split(' ')
      if (from === side) return
      self.send(ledger, to).note(self.id, from)
      self.cancelReminder('moved', { key })
    },
  },
})

const shelf = entity('shelf', {
  state: { count: 0 },
  collections: { items: {} as unknown },
  streams: { log: '' },
  indexes: { byCount: ({ count }) => ['all', count] },
  queries: { count: (self) => self.state.count },
  methods: {
    put(self, key: string, value: unknown) {
      self.collection('items').set(key, value)
      self.append('log', key)
      self.state.count++
    },
    item: (self, key: string) => self.collection('items').get(key),
    trim: (self, upTo: number) => self.trim('log', upTo),
    noteAfterMove: (self, to: string) => self.start('moved', { key: `${side} ${to}` }),
  },
  tasks: {
    moved: {
      async run(task) {
        const [from = '', to = ''] = task.key.split(' ')
        if (from === side) await sleep(3_600_000, undefined, { signal: task.signal })
        await task.commit((self) => {
          self.send(ledger, to).note(self.id, from)
          self.cancelTask('moved', { key: task.key })
        })
      },
    },
  },
})

export default defineApp({
  name: 'compat',
  entities: { box, ledger, clerk, shelf },
  durableKeys: [Visits.name],
  http:
    ({ cluster, data }) =>
    async (request, response) => {
      if (request.method === 'POST') {
        const consistency = writeMajority({ timeoutMs: 50_000 })
        const { type } = await data.update(Visits, (visits) => visits.increment(), { consistency })
        assert.equal(type, 'UpdateSuccess')
      }
      const members = cluster.state.members.map(({ status }) => status)
      response.end(JSON.stringify({ members, visits: data.read(Visits)?.value }))
    },
})
