/** The app of `app-work.ts`. Each entity records in its state what was applied, so only commits count. */
import { defineApp, entity, UserError } from 'troupe'

/** The world outside the app, as one node sees it. */
export interface Outside {
  /** Whether a service, an operation or an entity is out of order at present. */
  isBroken(name: string): boolean
  /** The node may crash a moment later, around the commit. */
  passes(place: Place): void
  /** Crashes or blocks this node. */
  harm(op: number, how: Harm): Promise<void>
}

export type Place = 'Call' | 'Send' | 'Reminder' | 'Job'
export type Harm = 'Crash' | 'Block'

/** Stored work that misbehaves while `job OP` is broken. */
export interface Job {
  readonly op: number
  readonly trouble: 'Fails' | 'RelayFails' | 'Hangs' | Harm
  /** How many levels of nested calls lead to the wallet. */
  readonly depth: number
}

export interface LedgerState {
  /** The operations, in the order in which they were applied. */
  applied: number[]
  /** By ledger: how many sends went to it, and came from it. */
  sent: Record<string, number>
  received: Record<string, number>
  /** The due time of each reminder that has neither run nor been cancelled. */
  pending: Record<string, number>
  /** Reminders that a later call has overtaken. */
  overtaken: string[]
  /** How often each repeating reminder has yet to run. */
  beats: Record<string, number>
  errors: string[]
  migrations: number
}

export type Change =
  | { readonly type: 'Add' }
  | { readonly type: 'Hang' }
  | { readonly type: 'Send'; readonly to: string; readonly count: number; readonly length: number }
  | { readonly type: 'Repeat' }
  | { readonly type: 'Remind'; readonly count: number; readonly withinMs: number }
  | { readonly type: 'Cancel'; readonly count: number }
  | { readonly type: 'Start'; readonly job: Job; readonly by: 'Reminder' | 'Send' }

const deps = {} as { outside: Outside }
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

const wallet = entity('wallet', {
  state: [] as number[],
  methods: {
    charge(self, op: number, resultLength: number) {
      self.state.push(op)
      return 'w'.repeat(resultLength)
    },
  },
})

/** Has no state, so its own receipt cannot hide a repeat from the wallet. */
const relay = entity('relay', {
  state: 0,
  deps,
  methods: {
    async pass(self, { op, trouble }: Job) {
      await self.call(wallet, 'w').charge(op, op % 2 === 0 ? 0 : 150_000)
      if (trouble === 'RelayFails' && self.deps.outside.isBroken(`job ${op}`))
        throw new UserError('BROKEN')
    },
  },
})

const worker = entity('worker', {
  state: { job: undefined as Job | undefined, runs: 0 },
  deps,
  methodTimeout: '5s',
  methods: {
    schedule(self, job: Job) {
      self.state.job = job
      self.remind('run', '2s')
    },
    async run(self, job: Job) {
      self.state.runs++
      if (job.depth === 1) await self.call(wallet, 'w').charge(job.op, 0)
      if (job.depth === 2) await self.call(relay, 'r').pass(job)
      await misbehave(self.deps.outside, job)
    },
  },
  reminders: {
    async run(self) {
      const job = self.state.job as Job
      self.state.runs++
      if (job.depth === 1) await self.call(wallet, 'w').charge(job.op, 150_000)
      if (job.depth === 2) await self.call(relay, 'r').pass(job)
      await misbehave(self.deps.outside, job)
    },
  },
})

async function misbehave(outside: Outside, { op, trouble }: Job): Promise<void> {
  outside.passes('Job')
  if (!outside.isBroken(`job ${op}`)) return
  if (trouble === 'Hangs') await new Promise(() => {})
  if (trouble === 'Crash' || trouble === 'Block') await outside.harm(op, trouble)
  throw new UserError('BROKEN')
}

/** Learns of every change of a note, so that the history of a deleted note is known. */
const audit = entity('audit', {
  state: [] as number[],
  methods: { record: (self, op: number) => void self.state.push(op) },
})

const note = entity('note', {
  state: [] as number[],
  methods: {
    read: (self) => self.state,
    put(self, op: number, reminders: number) {
      self.state.push(op)
      for (let i = 0; i < reminders; i++) self.remind('expire', '300d', { key: `${op}.${i}` })
      self.send(audit, self.id).record(op)
    },
    drop(self, op: number) {
      self.delete()
      self.send(audit, self.id).record(op)
    },
  },
  reminders: { expire: (self) => self.delete() },
})

export type TrayState = number[]

const tray = entity('tray', {
  state: [] as TrayState,
  methods: {
    put: (self, number: number) => void self.state.push(number),
    jam() {
      throw new UserError('JAMMED')
    },
  },
})

/** Its sends are stuck until an operator drops those that jam. */
const desk = entity('desk', {
  state: 0,
  methods: {
    fill(self, count: number) {
      for (let i = 0; i < count; i++) {
        if (i % Math.ceil(count / 3) === 1) self.send(tray, self.id).jam()
        self.send(tray, self.id).put(self.state++)
      }
    },
  },
})

const file = entity('file', {
  state: [] as string[],
  methods: { put: (self, text: string) => void self.state.push(text) },
})

function ledgerOf(version: number) {
  const state: LedgerState = {
    applied: [],
    sent: {},
    received: {},
    pending: {},
    overtaken: [],
    beats: {},
    errors: [],
    migrations: version - 1,
  }
  const ledger = entity('ledger', {
    state,
    deps,
    version,
    ...(version > 1 && {
      migrate: (old: unknown) => ({
        ...(old as LedgerState),
        migrations: (old as LedgerState).migrations + 1,
      }),
    }),
    methodTimeout: '5s',
    methods: {
      /** Returns the position of the operation, padded to `resultLength`. */
      async apply(self, op: number, change: Change, calledAt: number, resultLength: number) {
        if (self.deps.outside.isBroken(`calls of ${self.id}`)) throw new UserError('CLOSED')
        self.deps.outside.passes('Call')
        const { applied, sent, pending, overtaken } = self.state
        for (const [key, dueAt] of Object.entries(pending))
          if (dueAt < calledAt && overtaken.length < 3) overtaken.push(key)
        applied.push(op)
        if (change.type === 'Hang') await sleep(8_000)
        if (change.type === 'Send') {
          const { to, count, length } = change
          for (let i = 0; i < count; i++)
            self
              .send(ledger, to)
              .receive(self.id, (sent[to] = (sent[to] ?? 0) + 1), 's'.repeat(length))
        }
        if (change.type === 'Remind') {
          for (let i = 0; i < change.count; i++) {
            const key = `${op}.${i}`
            pending[key] = self.now() + Math.floor((change.withinMs * (i % 4)) / 3)
            self.remind('tick', new Date(pending[key]), { key })
          }
        }
        if (change.type === 'Repeat') {
          self.state.beats[op] = 5
          self.remind('beat', 0, { key: `${op}`, every: '3s' })
        }
        if (change.type === 'Cancel') {
          for (const key of Object.keys(pending).slice(0, change.count)) {
            delete pending[key]
            self.cancelReminder('tick', { key })
          }
        }
        if (change.type === 'Start')
          self.send(worker, `${op}`)[change.by === 'Send' ? 'run' : 'schedule'](change.job)
        return `${applied.length - 1}`.padEnd(resultLength)
      },
      spare: (self, key: string) => self.remind('spare', '300d', { key }),
      receive(self, from: string, number: number, _padding: string) {
        if (self.deps.outside.isBroken(`sends to ${self.id}`)) throw new UserError('BROKEN')
        self.deps.outside.passes('Send')
        const { received, errors } = self.state
        const last = received[from] ?? 0
        if (number <= last) errors.push(`send ${number} of ${from} was applied twice`)
        else if (number > last + 1) errors.push(`send ${number} of ${from} came after ${last}`)
        received[from] = Math.max(number, last)
      },
    },
    reminders: {
      spare: (self) => void self.state.errors.push('a spare reminder ran'),
      beat(self, key) {
        const { beats, errors } = self.state
        if (beats[key] === undefined) errors.push(`reminder ${key} ran after its cancellation`)
        else if (--beats[key] > 0) return
        delete beats[key]
        self.cancelReminder('beat', { key })
      },
      tick(self, key) {
        self.deps.outside.passes('Reminder')
        const { pending, errors } = self.state
        const dueAt = pending[key]
        if (dueAt === undefined) errors.push(`reminder ${key} ran twice, or after its cancellation`)
        else if (dueAt > self.now()) errors.push(`reminder ${key} ran early`)
        delete pending[key]
      },
    },
  })
  return ledger
}

/** The release whose ledgers have this state version. */
export function releaseOf(version: number, outsideOf: (node: string) => Outside) {
  return defineApp({
    name: 'work',
    entities: { ledger: ledgerOf(version), worker, relay, wallet, note, audit, desk, tray, file },
    deps: { outside: ({ name }) => outsideOf(name) },
  })
}
