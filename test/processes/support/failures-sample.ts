// An app with each kind of failure that the dashboard must show.
import { actor, defineApp, entity, mirror, UserError } from 'troupe'
import { type ActorRef, Behaviors } from 'troupe/actor'
import { LWWMapKey, writeAll } from 'troupe/replicator'
import { EntityType } from 'troupe/sharding'

interface Command {
  readonly type: string
  readonly name?: string
  readonly stops?: string[]
  readonly replyTo?: ActorRef<unknown>
}

const Colors = LWWMapKey.create<string, string>('colors')
const Routes = LWWMapKey.create<string, string[]>('routes')
const Prices = mirror('prices', (cents: number) => cents)

const painter = actor<Command>('painter', ({ data }) =>
  Behaviors.setup<Command>((context) => {
    const gone = context.spawn(Behaviors.stopped, 'gone') as ActorRef<Command>
    return Behaviors.receive<Command>(async ({ type, name = '', stops = [], replyTo }) => {
      const refuse = (): never => {
        throw new Error('<u>out of paint')
      }
      if (type === 'Paint') await data.update(Colors, (colors) => colors.put(name, 'red'))
      if (type === 'Route') await data.update(Routes, (routes) => routes.put(name, stops))
      if (type === 'Spill') await data.update(Colors, refuse).catch(() => {})
      if (type === 'Everywhere') {
        const consistency = writeAll({ timeoutMs: 200 })
        await data.update(Colors, (colors) => colors.put(name, 'blue'), { consistency })
      }
      if (type === 'Throw') refuse()
      if (type === 'Lose') gone.tell({ type: 'Lost' })
      replyTo?.tell('ok')
      return Behaviors.same
    })
  }),
)

const broken = () =>
  Behaviors.setup<Command>(() => {
    throw new Error('<u>no configuration')
  })

const lot = entity('lot', {
  state: 0,
  mirrors: [Prices],
  methods: {
    bid: (self) => ++self.state,
    get: (self) => self.state,
    sell: (self, card: string) => self.send(wallet, self.id).charge(card, 250),
  },
})

const wallet = entity('wallet', {
  state: 0,
  methods: {
    charge(_self, _card: string, _cents: number): void {
      throw new UserError('DECLINED', '<u>no funds')
    },
  },
})

export default defineApp({
  name: 'failures',
  entities: {
    lot,
    wallet,
    gauge: EntityType.create<Command>('gauge', () =>
      Behaviors.receive(({ replyTo }) => (replyTo?.tell('ok'), Behaviors.same)),
    ),
    dud: EntityType.create<Command>('dud', broken),
  },
  actors: [painter, actor('broken', broken)],
})
