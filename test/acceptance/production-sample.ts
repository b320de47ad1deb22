// The app of the linearizability test and the failover benchmark.
import { defineApp, entity } from 'troupe'
import { GCounterKey, writeAll } from 'troupe/replicator'

const hits = GCounterKey.create('hits')

const counter = entity('counter', {
  state: { count: 0 },
  methods: {
    add: (self, n: number) => (self.state.count += n),
    get: (self) => self.state.count,
    owner: () => process.pid,
  },
  queries: { count: (self) => self.state.count },
})

export default defineApp({
  name: 'production',
  entities: { counter },
  http:
    ({ cluster, data }) =>
    async (request, response) => {
      if (request.url === '/hit') {
        await data.update(hits, (value) => value.increment(1), {
          consistency: writeAll({ timeoutMs: 5_000 }),
        })
        const reply = await data.get(hits)
        response.end(reply.type === 'GetSuccess' ? `${reply.value.value}` : reply.type)
      } else {
        const byAge = cluster.state.members.toSorted((a, b) => a.upNumber - b.upNumber)
        response.end(JSON.stringify({ members: byAge.map(({ node }) => node.address) }))
      }
    },
})
