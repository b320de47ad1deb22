// An app with a mirror. `RELEASE` selects its function, and a request gets what the node holds.
import { defineApp, entity, mirror } from 'troupe'

interface Lot {
  cents: number
  isOpen: boolean
}

const FUNCTIONS: Record<string, (lot: Lot) => number | undefined> = {
  open: (lot) => (lot.isOpen ? lot.cents : undefined),
  even: (lot) => (lot.cents % 2 === 0 ? -lot.cents : undefined),
  blocking(lot) {
    if (lot.cents === 13) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    return lot.cents
  },
}

const Prices = mirror('prices', FUNCTIONS[process.env['RELEASE'] ?? 'open']!)
const lot = entity('lot', {
  state: { cents: 0, isOpen: true },
  mirrors: [Prices],
  methods: {
    bid: (self, cents: number) => void Object.assign(self.state, { cents, isOpen: true }),
    close: (self) => void (self.state.isOpen = false),
    remove: (self) => self.delete(),
  },
})

let atSetup: { prices: Record<string, number>; scans: number }

export default defineApp({
  name: 'lots',
  entities: { lot },
  setup(node) {
    // The metrics are served only after `setup`, when a scan may have run.
    const { copiers } = Reflect.get(node, 'mirrors') as { copiers: Map<unknown, { scans: number }> }
    const prices = Object.fromEntries(node.data.read(Prices)?.entries() ?? [])
    atSetup = { prices, scans: copiers.values().next().value!.scans }
  },
  http:
    ({ data }) =>
    (_, response) => {
      const prices = Object.fromEntries(data.read(Prices)?.entries() ?? [])
      response.end(JSON.stringify({ prices, atSetup }))
    },
})
