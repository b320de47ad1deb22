/** Bugs that one untimely message exposes. Each twin decides in an `entity()`, so its decision survives a crash. */
import assert from 'node:assert/strict'
import { defineApp, entity, refOf } from 'troupe'
import { type ActorRef, Behaviors, request } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'
import type { Twins } from './twins.ts'

/** Longer than the explorer's delay, and shorter than the limit of an async handler. */
const patient = { timeout: 20_000 }
const unknown = (): 'Unknown' => 'Unknown'

/** The idea is the order violation of the TaxDC study (Leesatapornwongsa et al., ASPLOS 2016). */
const cancelBeforeStart: Twins = {
  bug: 'a cancellation that is forgotten if it precedes the start',
  foundBy: /launcher\/l/,
  create(isFixed) {
    const job = entity('job', {
      state: { stage: 'New' },
      methods: {
        start(self) {
          if (self.state.stage === 'New') self.state.stage = 'Running'
        },
        cancel(self) {
          if (isFixed || self.state.stage === 'Running') self.state.stage = 'Canceled'
        },
      },
      queries: { stage: (self) => self.state.stage },
    })
    const Launcher = EntityType.create<{ type: 'Launch' }>('launcher', () =>
      Behaviors.receive(async (_, context) => {
        await refOf(context, job, 'j', patient).start().catch(unknown)
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'batch', entities: { job, launcher: Launcher } }),
      async scenario(t) {
        refOf(t.nodes[0], Launcher, 'l').tell({ type: 'Launch' })
        await t.clock.advance('2s')
        const outcome = await refOf(t.nodes[1], job, 'j').cancel().catch(unknown)
        await t.clock.advance('31s')
        const stage = await refOf(t.nodes[1], job, 'j').stage().catch(unknown)
        if (outcome !== 'Unknown') assert.notEqual(stage, 'Running', 'a canceled job runs')
      },
    }
  },
}

/** The idea is the concurrent account creation of Coyote's AccountManager sample. */
const checkThenAct: Twins = {
  bug: 'a name that is checked and then taken in two steps',
  foundBy: /signup\/ann/,
  create(isFixed) {
    const handle = entity('handle', {
      state: { owner: '' },
      methods: {
        assign(self, user: string) {
          if (!isFixed || self.state.owner === '') self.state.owner = user
          return self.state.owner
        },
      },
      queries: { isFree: (self) => self.state.owner === '' },
    })
    type Register = { type: 'Register'; replyTo: ActorRef<'Yours' | 'Taken' | 'Unknown'> }
    const Signup = EntityType.create<Register>('signup', ({ id: user }) =>
      Behaviors.receive(async ({ replyTo }, context) => {
        const wanted = refOf(context, handle, 'neo', { timeout: 5_000 })
        const register = async () =>
          (await wanted.isFree()) && (await wanted.assign(user)) === user ? 'Yours' : 'Taken'
        replyTo.tell(await register().catch(unknown))
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'accounts', entities: { handle, signup: Signup } }),
      async scenario(t) {
        const register = (user: string) =>
          request(
            refOf(t.nodes[0], Signup, user),
            { type: 'Register' },
            { timeoutMs: 11_000 },
          ).catch(unknown)
        const outcomes = await Promise.all([
          register('ann'),
          t.clock.advance('1s').then(() => register('bob')),
        ])
        assert.notDeepEqual(outcomes, ['Yours', 'Yours'], 'two users own the name')
      },
    }
  },
}

/** The idea is the conditional update of Coyote's AccountManager sample with ETags. Two messages must pass a third. */
const sameStatusAgain: Twins = {
  bug: 'a conditional update that compares the status instead of the revision',
  foundBy: /moderator\/m/,
  create(isFixed) {
    type Listing = { text: string; status: string; revision: number }
    const listing = entity('listing', {
      state: { text: 'a bicycle', status: 'Pending', revision: 1 },
      methods: {
        withdraw(self) {
          self.state = { ...self.state, status: 'Withdrawn', revision: self.state.revision + 1 }
        },
        submit(self, text: string) {
          if (self.state.status === 'Withdrawn')
            self.state = { text, status: 'Pending', revision: self.state.revision + 1 }
        },
        approve(self, seen: Listing) {
          const field = isFixed ? 'revision' : 'status'
          if (self.state[field] === seen[field]) self.state.status = 'Approved'
        },
      },
      queries: { read: (self) => self.state },
    })
    const Moderator = EntityType.create<{ type: 'Review' }>('moderator', () =>
      Behaviors.receive(async (_, context) => {
        const ref = refOf(context, listing, 'l', { timeout: 10_000 })
        const seen = await ref.read().catch(() => undefined)
        if (seen?.status === 'Pending' && seen.text !== 'spam')
          await ref.approve(seen).catch(unknown)
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'market', entities: { listing, moderator: Moderator } }),
      async scenario(t) {
        const seller = () => refOf(t.nodes[1], listing, 'l')
        refOf(t.nodes[0], Moderator, 'm').tell({ type: 'Review' })
        await t.clock.advance('1s')
        await seller().withdraw().catch(unknown)
        await seller().submit('spam').catch(unknown)
        await t.clock.advance('31s')
        const last = await seller()
          .read()
          .catch(() => undefined)
        assert.ok(last?.text !== 'spam' || last.status !== 'Approved', 'spam is approved')
      },
    }
  },
}

/** The idea is the fencing token, from chapter 8 of Kleppmann's "Designing Data-Intensive Applications". */
const writeAfterExpiry: Twins = {
  bug: 'a write that arrives after its lease has expired',
  foundBy: /editor\/first/,
  create(isFixed) {
    const lease = entity('lease', {
      state: { isHeld: false, token: 0 },
      methods: {
        acquire(self) {
          if (self.state.isHeld) return undefined
          self.state.isHeld = true
          self.remind('expire', '2s')
          return ++self.state.token
        },
      },
      reminders: {
        expire(self) {
          self.state.isHeld = false
        },
      },
    })
    const page = entity('page', {
      state: { tokens: [] as number[] },
      methods: {
        write(self, token: number) {
          if (!isFixed || token >= Math.max(...self.state.tokens)) self.state.tokens.push(token)
        },
      },
      queries: { tokens: (self) => self.state.tokens },
    })
    const Editor = EntityType.create<{ type: 'Edit' }>('editor', () =>
      Behaviors.receive(async (_, context) => {
        const token = await refOf(context, lease, 'p', { timeout: 2_000 }).acquire().catch(unknown)
        if (typeof token === 'number')
          await refOf(context, page, 'p', patient).write(token).catch(unknown)
        return Behaviors.same
      }),
    )
    return {
      app: defineApp({ name: 'wiki', entities: { lease, page, editor: Editor } }),
      async scenario(t) {
        refOf(t.nodes[0], Editor, 'first').tell({ type: 'Edit' })
        await t.clock.advance('3s')
        refOf(t.nodes[0], Editor, 'second').tell({ type: 'Edit' })
        await t.clock.advance('31s')
        const tokens = await refOf(t.nodes[0], page, 'p')
          .tokens()
          .catch(() => [])
        assert.deepEqual(
          tokens,
          tokens.toSorted((a, b) => a - b),
          'a former holder has overwritten the page',
        )
      },
    }
  },
}

export const raceTwins: readonly Twins[] = [
  cancelBeforeStart,
  checkThenAct,
  sameStatusAgain,
  writeAfterExpiry,
]
