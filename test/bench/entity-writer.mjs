// One node of a built checkout: entity-writer.mjs CHECKOUT STORE. Each message from the parent starts one round.
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { pino } from 'pino'

const [checkout, store] = process.argv.slice(2)
const { defineApp, entity, start } = await import(
  pathToFileURL(join(checkout, 'packages/troupe/dist/index.js')).href
)
const account = entity('account', {
  state: { count: 0, note: 'x'.repeat(200) },
  methods: { add: (self) => ++self.state.count, count: (self) => self.state.count },
})
const node = await start(defineApp({ name: 'bench', entities: { account } }), {
  store,
  logger: pino({ level: 'error' }, process.stderr),
})
let total = 0

async function round({ entities, ms, isKeyed }) {
  const [startedAt, before] = [performance.now(), total]
  const options = () => (isKeyed ? { idempotencyKey: `${total}` } : undefined)
  await Promise.all(
    Array.from({ length: Math.max(entities, 256) }, async () => {
      do await node.client.account(`${total++ % entities}`, options()).add()
      while (performance.now() - startedAt < ms)
    }),
  )
  const rate = ((total - before) * 1_000) / (performance.now() - startedAt)
  const counts = await Promise.all(
    Array.from({ length: entities }, (_, id) => node.client.account(`${id}`).count()),
  )
  process.send({ rate, total, stored: counts.reduce((sum, count) => sum + count, 0) })
}

process.on('message', (message) => void round(message))
process.on('disconnect', () => void node.stop())
process.send('ready')
