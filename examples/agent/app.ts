import { createHash } from 'node:crypto'
import { defineApp, entity, type Self, UserError, type View } from 'troupe'
import { z } from 'zod'
import { servePage } from './http.ts'
import { type Model, scriptedModel } from './model.ts'
import { type Event, type Outcome, transcript } from './transcript.ts'

type Conversation = { owner: string; isAnswering: boolean }
// The first question makes its user the owner.
const isOwner = (self: View<Conversation>) => ['', self.caller.id].includes(self.state.owner)

const conversation = entity('conversation', {
  state: { owner: '', isAnswering: false } as Conversation,
  deps: {} as { model: Model },
  streams: { events: {} as Event },
  schemas: { ask: [z.string().trim().min(1).max(4000)] },
  methods: {
    ask(self, text: string) {
      if (self.state.isAnswering) throw new UserError('BUSY', 'Wait for the answer, or stop it.')
      self.state = { owner: self.caller.id, isAnswering: true }
      self.append('events', { type: 'question', text })
      self.start('answer')
    },
    cancel: (self) => end(self, 'cancelled'),
  },
  tasks: {
    // It runs beside the calls, so `cancel` does not wait for it. After a crash it starts again.
    answer: {
      attempts: 3,
      timeout: '5m',
      async run(task) {
        await task.commit((self) => self.append('events', { type: 'attempt' }))
        const messages = await transcript(task.stream('events'))
        for await (const text of task.deps.model(messages, task.signal))
          await task.commit((self) => self.append('events', { type: 'text', text }))
        await task.commit((self) => end(self, 'done'))
      },
      failed: (self) => end(self, 'failed'),
    },
  },
  access: { ask: isOwner, cancel: isOwner, events: isOwner },
})

// Ends the task in the same transaction, so no text follows and no crash repeats the answer.
function end(self: Self<Conversation>, outcome: Outcome): void {
  if (!self.state.isAnswering) return
  self.state.isAnswering = false
  self.cancelTask('answer')
  self.append('events', { type: 'end', outcome })
}

export default defineApp({
  name: 'agent',
  entities: { conversation },
  deps: { model: (): Model => scriptedModel },
  // A demo: each browser is a guest with a random token of its own.
  authenticate: ({ token }) =>
    /^[0-9a-f]{64}$/.test(token)
      ? { id: createHash('sha256').update(token).digest('hex') }
      : undefined,
  http: () => servePage,
})
