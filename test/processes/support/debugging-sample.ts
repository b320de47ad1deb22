/** An app whose timeouts are all shorter than a look at a breakpoint. Its methods print each run. */
import { defineApp, entity } from 'troupe'

interface Stock {
  taken: number
}

const stock = entity('stock', {
  state: { taken: 0 } as Stock,
  methodTimeout: '3s',
  methods: {
    async take(self, count: number) {
      console.log(`ran take ${self.id}`)
      await Promise.resolve()
      self.state.taken += count // breakpoint
      await new Promise((resolve) => setTimeout(resolve, 50))
      return self.state.taken
    },
    taken: (self) => self.state.taken,
    lag: (self) => Date.now() - self.now(),
    variable: (_self, name: string) => process.env[name],
    shout(self, text: string) {
      console.log(text)
      self.log.info({ [text]: text }, text)
      throw new Error(`${text} shouted`)
    },
  },
})

const order = entity('order', {
  state: { placed: 0 },
  methodTimeout: '3s',
  methods: {
    async place(self): Promise<number> {
      console.log(`ran place ${self.id}`)
      return (self.state.placed = await self.call(stock, self.id).take(2))
    },
    placeLater: (self) => self.start('place'),
    placed: (self) => self.state.placed,
  },
  tasks: {
    place: {
      timeout: '3s',
      async run(task) {
        console.log(`ran task ${task.id}`)
        await new Promise((resolve) => setTimeout(resolve, 100))
        await task.commit((self) => self.state.placed++)
      },
    },
  },
})

export default defineApp({
  name: 'debugging',
  entities: { stock, order },
  http: (node) => (_request, response) => response.end(node.name),
})
