// An app with work that gets stuck.
import { existsSync } from 'node:fs'
import { defineApp, entity, UserError } from 'troupe'

const wallet = entity('wallet', {
  state: [] as string[],
  methods: {
    charge(self, note: string, problem: string) {
      if (problem === 'exit') {
        if (!existsSync(`${note}.fixed`)) process.exit(3)
      } else if (problem !== '') throw new UserError('DECLINED', problem)
      self.state.push(note)
    },
    get: (self) => self.state,
  },
})

const order = entity('order', {
  state: { note: '' },
  methods: {
    pay(self, note: string, problem: string) {
      self.state.note = note
      self.send(wallet, self.id).charge(note, problem)
    },
    plan(self, name: 'expire' | 'exit', delayMs: number, count: number) {
      for (let i = 0; i < count; i++) self.remind(name, delayMs, { key: `${i}` })
    },
  },
  reminders: { expire: () => {}, exit: () => process.exit(3) },
})

export default defineApp({ name: 'shop', entities: { order, wallet } })
