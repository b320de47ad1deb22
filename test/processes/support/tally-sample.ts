// An app whose keys are in memory. It also runs on the previous release, so it imports only `troupe` and Node.js.
import { Socket } from 'node:net'
import { defineApp, GCounterKey, LWWMapKey, ORSetKey, PNCounterMapKey, writeMajority } from 'troupe'

const Count = GCounterKey.create('count')
const Items = LWWMapKey.create<string, string>('items')
const Tags = ORSetKey.create<string>('tags')
const Uses = PNCounterMapKey.create<string>('uses')
const Billed = GCounterKey.create('billed')
const MAJORITY = { consistency: writeMajority({ timeoutMs: 1_000 }) }

// With `SWITCHBOARD`, each connection goes through that relay, and begins with a line that names its two ends.
const [relayPort, self] = process.env['SWITCHBOARD']?.split(' ') ?? []
if (relayPort !== undefined) {
  const connect = Reflect.get(Socket.prototype, 'connect') as (...args: unknown[]) => Socket
  Socket.prototype.connect = function (
    this: Socket,
    target: number | string | { port?: number }[],
  ) {
    const port = Array.isArray(target) ? target[0]?.port : target
    // The lock of a folder is a socket without a port.
    if (!Number(port)) return connect.call(this, target)
    connect.call(this, Number(relayPort), '127.0.0.1').write(`${self} ${port}\n`)
    return this
  } as never
}

export default defineApp({
  name: 'tally',
  http:
    ({ data }) =>
    async ({ url = '' }, response) => {
      const [, route, id = '', size = '1'] = url.split('/')
      const options = route === 'add-at-majority' ? MAJORITY : {}
      let billed = 0
      // The updates of one request are made in one turn, so a handover has all of them or none.
      const updates = {
        add: () => [
          data.update(Count, (count) => count.increment(), options),
          data.update(Uses, (uses) => uses.increment('api'), options),
          data.update(Items, (items) => items.put(id, 'x'.repeat(Number(size))), options),
          data.update(Tags, (tags) => tags.add(id), options),
        ],
        remove: () => [
          data.update(Items, (items) => void items.remove(id)),
          data.update(Tags, (tags) => void tags.remove(id)),
        ],
        bill: () => [
          data.update(Uses, (uses) => void ((billed = uses.get('api') ?? 0), uses.remove('api'))),
          data.update(Billed, (total) => total.increment(billed)),
        ],
      }[route?.split('-')[0] ?? '']
      if (updates !== undefined) {
        const replies = await Promise.all(updates()).catch(() => [{ type: 'Rejected' }])
        return void response.end(String(replies.every(({ type }) => type === 'UpdateSuccess')))
      }
      const tally = {
        count: data.read(Count)?.value ?? 0,
        billed: data.read(Billed)?.value ?? 0,
        unbilled: data.read(Uses)?.get('api') ?? 0,
        items: [...(data.read(Items)?.keys() ?? [])].sort(),
        tags: [...(data.read(Tags)?.values() ?? [])].sort(),
      }
      response.end(JSON.stringify(tally))
    },
})
