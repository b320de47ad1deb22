import { defineApp, entity } from 'troupe'

const report = entity('report', {
  state: { ranOn: [] as string[] },
  deps: {} as { roles: string },
  methods: {
    print(self) {
      self.start('render', { key: `${self.state.ranOn.push(self.deps.roles)}` })
    },
  },
  queries: { ranOn: (self) => self.state.ranOn },
  tasks: {
    render: { run: (task) => task.commit((self) => void self.state.ranOn.push(task.deps.roles)) },
  },
})
const cart = entity('cart', {
  state: 0,
  methods: {
    async order(self) {
      await self.call(report, self.id).print()
      return ++self.state
    },
  },
})

export default defineApp({
  name: 'shop',
  entities: { cart: { type: cart, role: 'api' }, report: { type: report, role: 'worker' } },
  deps: { roles: ({ cluster }) => cluster.settings.roles.join() },
})
