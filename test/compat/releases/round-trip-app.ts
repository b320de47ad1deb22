// An account and a stored sharded actor, with the parts of a record and the fences that only one side writes.
import { defineApp, entity, EntityType, request } from 'troupe'
import type { ActorRef } from 'troupe/actor'
import { Effect, EventSourced } from 'troupe/persistence'

const account = entity('account', {
  state: { deposits: 0, welcome: 'unused' } as { deposits: number; welcome?: string },
  streams: { log: '' },
  methods: {
    deposit(self, name: string) {
      delete self.state.welcome
      self.append('log', name)
      return ++self.state.deposits
    },
  },
  queries: { get: (self) => self.state },
})

type Command = { type: 'Add' | 'Get'; name: string; replyTo: ActorRef<string[]> }

const basket = EntityType.create<Command>('basket', ({ id, epoch }) =>
  EventSourced.behavior<Command, string, string[]>({
    id: `basket|${id}`,
    epoch,
    empty: [],
    onCommand: (names, { type, name, replyTo }) =>
      type === 'Get' || names.includes(name)
        ? Effect.reply(replyTo, names)
        : Effect.persist(name, (next) => replyTo.tell(next)),
    onEvent: (names, name) => [...names, name],
  }),
)

export default defineApp({
  name: 'round-trip',
  entities: { account, basket },
  http:
    ({ client }) =>
    async ({ url = '' }, response) => {
      const [, type, id = '', name = ''] = url.split('/') as [
        string,
        Command['type'],
        string?,
        string?,
      ]
      response.end(
        JSON.stringify(await request(client.basket(id), { type, name }, { attempts: 20 })),
      )
    },
})
