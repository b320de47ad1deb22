import { defineApp, entity, UserError, type View } from 'troupe'
import { z } from 'zod'
import { routes } from './http.ts'
import { findUser, session, signIn, userName } from './sessions.ts'

type Room = { owner: string; members: string[] }
const isMember = (self: View<Room>) => self.state.members.includes(self.caller.id)

const room = entity('room', {
  state: { owner: '', members: [] } as Room,
  streams: { messages: {} as { from: string; text: string } },
  schemas: { invite: [userName], remove: [userName], post: [z.string().trim().min(1).max(2000)] },
  methods: {
    join(self) {
      if (self.state.owner === '') self.state = { owner: self.caller.id, members: [self.caller.id] }
    },
    invite(self, user: string) {
      if (self.state.members.length >= 500) throw new UserError('ROOM_FULL', 'The room is full.')
      if (!self.state.members.includes(user)) self.state.members.push(user)
    },
    remove(self, user: string) {
      self.state.members = self.state.members.filter((member) => member !== user)
    },
    post: (self, text: string) => self.append('messages', { from: self.caller.id, text }),
  },
  queries: { people: (self) => ({ ...self.state, online: self.watchers.map((user) => user.id) }) },
  access: {
    join: (self) => self.state.owner === '' || isMember(self),
    remove: (self, user: string) => self.caller.id === self.state.owner && user !== self.caller.id,
    invite: isMember,
    post: isMember,
    people: isMember,
    messages: isMember,
  },
})

export default defineApp({
  name: 'chat',
  entities: { room, session },
  authenticate: ({ token }, { client }) => findUser(client, token),
  http: ({ client }) => routes((name) => signIn(client, name)),
})
