// The app of the soak test: short-lived carts that call, send, remind and delete themselves.
import { defineApp, entity } from 'troupe'

const total = entity('total', {
  state: 0,
  methods: { add: (self, n: number) => (self.state += n) },
})

const cart = entity('cart', {
  state: [] as string[],
  methods: {
    async fill(self, item: string) {
      self.state.push(item)
      self.remind('close', '10s')
      await self.call(total, 'opened').add(1)
    },
  },
  reminders: {
    close(self) {
      self.send(total, 'closed').add(self.state.length)
      self.delete()
    },
  },
})

export default defineApp({
  name: 'soak',
  entities: { cart, total },
  http: (node) => (_, response) => {
    globalThis.gc?.()
    const { length: members } = node.cluster.state.members
    response.end(JSON.stringify({ members, heapMb: process.memoryUsage().heapUsed / 1e6 }))
  },
})
