// The app that tests and benchmarks of the command copy into a folder of their own.
import { defineApp, entity, UserError } from 'troupe'
import { GCounterKey } from 'troupe/replicator'

const positive = {
  '~standard': {
    version: 1 as const,
    vendor: 'test',
    validate: (value: unknown) =>
      Number(value) > 0 ? { value } : { issues: [{ message: 'must be positive' }] },
  },
}
const views = GCounterKey.create('views')

const counter = entity('counter', {
  state: { count: 0, note: null as unknown },
  schemas: { add: [positive] },
  methods: {
    add: (self, n: number) => (self.state.count += n),
    get: (self) => self.state,
    take(self) {
      if (self.state.count === 0) throw new UserError('EMPTY')
      self.state.count--
    },
    note(self, note: unknown) {
      self.state.note = note
      self.remind('forget', '1h')
    },
    async view(self) {
      await self.data.update(views, (value) => value.increment(7))
    },
    release: () => 'release 1',
    file: () => import.meta.url,
    refuse() {
      throw new UserError('REFUSED', 'not now', new Set([1n]))
    },
    crash() {
      throw new TypeError('private detail')
    },
    forgetAwait(self) {
      void Promise.reject(new Error('bad address'))
      return ++self.state.count
    },
    spin() {
      console.log('spinning')
      for (;;);
    },
  },
  reminders: { forget: (self) => (self.state.note = null) },
})

export default defineApp({
  name: 'sample',
  entities: { counter },
  durableKeys: ['views'],
  http: (node) => async (request, response) => {
    if (request.url === '/throw') throw new Error('private detail')
    if (request.url === '/quiet') return response.flushHeaders()
    if (request.url === '/drop')
      node.system.deadLetters.drop({ type: 'Lost' }, node.system, 'MailboxFull')
    const count = Number(/^\/fill\/(\d+)$/.exec(request.url ?? '')?.[1] ?? 0)
    for (let i = 0; i < count; i += 1_000) {
      await Promise.all(
        Array.from({ length: 1_000 }, (_, k) => node.client.counter(`n${i + k}`).add(1)),
      )
    }
    response.end(node.name)
  },
})
