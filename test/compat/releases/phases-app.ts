// An app whose setup fills a flag, and whose disposer flushes a counter.
import {
  defineApp,
  GCounterKey,
  LWWMapKey,
  type NodeContext,
  readMajority,
  writeMajority,
} from 'troupe'

const Flags = LWWMapKey.create<string, string>('flags')
const Views = GCounterKey.create('views')
const WAIT = { timeoutMs: 5_000 }
const defaults = process.env['DEFAULTS'] as '0.10' | '0.11'

function buffer({ data }: NodeContext) {
  const views = {
    count: 0,
    flush: () => data.update(Views, (total) => total.increment(views.count)),
    async [Symbol.asyncDispose]() {
      if (views.count > 0) await views.flush()
    },
  }
  return views
}

export default defineApp({
  name: 'site',
  defaults,
  deps: { views: buffer },
  setup: ({ data }) =>
    data.update(Flags, (flags) => flags.has('gifts') || flags.put('gifts', 'off')),
  http:
    ({ data, deps }) =>
    async ({ url }, response) => {
      if (url === '/view') deps.views.count++
      if (url === '/enable') {
        const options = { readFirst: readMajority(WAIT), consistency: writeMajority(WAIT) }
        const { type } = await data.update(Flags, (flags) => flags.put('gifts', 'on'), options)
        return void response.end(type)
      }
      response.end(`${data.read(Flags)?.get('gifts')} ${data.read(Views)?.value ?? 0}`)
    },
})
