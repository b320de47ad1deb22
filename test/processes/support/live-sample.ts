// An app that users reach over a WebSocket. A token is the name of its user.
import { defineApp, entity, UserError, type View } from 'troupe'

const anyString = {
  '~standard': {
    version: 1,
    vendor: 'sample',
    validate: (value: unknown) =>
      typeof value === 'string' ? { value } : { issues: [{ message: 'expected a string' }] },
  },
} as const
const isMember = (self: View<{ members: string[] }>) => self.state.members.includes(self.caller.id)

const room = entity('room', {
  state: { members: [] as string[], topic: '' },
  caller: {} as { id: string; plan: string },
  streams: { messages: {} as { from: string; text: string }, audit: '' },
  schemas: { post: [anyString], fail: [anyString] },
  methods: {
    members: (self, members: string[]) => void (self.state.members = members),
    rename: (self, topic: string) => void (self.state.topic = topic),
    post: (self, text: string) => self.append('messages', { from: self.caller.id, text }),
    fill(self, count: number, length: number) {
      for (let i = 0; i < count; i++)
        self.append('messages', { from: '', text: 'x'.repeat(length) })
    },
    async fail(self, how: string): Promise<void> {
      if (how === 'user') throw new UserError('DECLINED', 'not today', { at: new Date(5) })
      if (how === 'nested') await self.call(room, 'secret').fail(5 as never)
      throw new Error('secret')
    },
    wait: () => new Promise<void>((resolve) => setTimeout(resolve, 300)),
  },
  queries: {
    topic: (self) => self.state.topic,
    online: (self) => self.watchers.map(({ id }) => id),
    hidden: () => 'secret',
  },
  access: {
    post: isMember,
    fail: isMember,
    wait: isMember,
    topic: isMember,
    online: isMember,
    messages: isMember,
  },
})
const vault = entity('vault', { state: 0, methods: { open: () => 'secret' } })

export default defineApp({
  name: 'live',
  entities: { room, vault },
  authenticate({ token }) {
    if (token === 'broken') throw new Error('secret')
    return token === 'wrong' ? undefined : { id: token, plan: 'free' }
  },
})
