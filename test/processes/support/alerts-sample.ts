// The apps that the test of the alert rules deploys. The variable SAMPLE selects one.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import {
  actor,
  type ActorRef,
  Behaviors,
  defineApp,
  entity,
  EntityType,
  GCounterKey,
  LWWRegisterKey,
  refOf,
  request,
  UserError,
} from 'troupe'

const visits = GCounterKey.create('visits')

const order = entity('order', {
  state: { items: 0, confirmed: 0 },
  methods: {
    add(self) {
      self.remind('confirm', 100)
      return ++self.state.items
    },
    refuse() {
      throw new UserError('SOLD_OUT')
    },
  },
  reminders: { confirm: (self) => void self.state.confirmed++ },
})

const shop = defineApp({
  name: 'shop',
  entities: { order },
  durableKeys: ['visits'],
  http: (node) => async (incoming, response) => {
    const handle = node.client.order(incoming.url!.slice(1))
    await node.data.update(visits, (count) => count.increment())
    await handle.refuse().catch(() => {})
    response.end(String(await handle.add()))
  },
})

type Add = { type: 'Add'; replyTo: ActorRef<number> }

function counter() {
  let count = 0
  return Behaviors.handle<Add>({ Add: () => ++count })
}
const room = EntityType.create<Add>('room', counter)
const lobby = actor<Add>('lobby', counter, { singleton: true })

const chat = defineApp({
  name: 'chat',
  entities: { room },
  actors: [lobby],
  http: (node) => async (incoming, response) => {
    await node.data.update(visits, (count) => count.increment())
    await request(refOf(node, lobby), { type: 'Add' }, { attempts: 3 })
    const ref = refOf(node, room, incoming.url!.slice(1))
    response.end(String(await request(ref, { type: 'Add' }, { attempts: 3 })))
  },
})

const block = (i: number) => LWWRegisterKey.create<string>(`block-${i}`)
const BLOCK_BYTES = 500_000
let blocks = 0

/** Each request to `/add` stores a megabyte of replicated data. `/clear` deletes it all, and collects the garbage. */
const hoard = defineApp({
  name: 'hoard',
  http: (node) => async (incoming, response) => {
    for (let i = 0; incoming.url === '/add' && i < 2; i++) {
      const text = Buffer.alloc(BLOCK_BYTES, 'x').toString()
      await node.data.update(block(blocks++), (register) => register.set(text))
    }
    if (incoming.url === '/clear') {
      while (blocks > 0) await node.data.delete(block(--blocks))
      setFlagsFromString('--expose-gc')
      runInNewContext('gc()')
    }
    response.end()
  },
})

export default { shop, chat, hoard }[process.env['SAMPLE'] as string]
