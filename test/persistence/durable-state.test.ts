import { type Behavior, Behaviors, type Signal, SupervisorStrategy } from '@troupe/actor'
import { memoryStore, Persistence, type StoreCall, type StoreFault } from '@troupe/persistence'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'
import { account, type Account, type Command, persistentKit } from './account.ts'

/** Fails the calls of that kind, in their order, until there is nothing left in the list. */
const failing =
  (type: StoreCall['type'], ...faults: (StoreFault | undefined)[]) =>
  (call: StoreCall): StoreFault | undefined =>
    call.type === type ? faults.shift() : undefined

describe('DurableState.behavior', () => {
  it('recovers the stored state after the actor or the whole actor system restarts', async () => {
    const store = memoryStore()
    {
      await using f = persistentKit({ store })
      const first = f.kit.spawn(account('account|1'))
      f.deposit(first, 3)
      f.deposit(first, 4)
      expect(await f.replies.receiveMessages(2)).toEqual([3, 7])
      await f.kit.stop(first)
      f.deposit(f.kit.spawn(account('account|1')), 5)
      await f.replies.expectMessage(12)
    }
    await using f = persistentKit({ store })

    f.askBalance(f.kit.spawn(account('account|1')))
    await f.replies.expectMessage(12)
    f.askBalance(f.kit.spawn(account('account|2')))
    await f.replies.expectMessage(0)
  })

  it('replies only after the write is stored, and queues later commands in order until then', async () => {
    let stored: () => void = () => {}
    const fault = async ({ type }: StoreCall): Promise<undefined> => {
      if (type === 'Write') await new Promise<void>((resolve) => (stored = resolve))
    }
    await using f = persistentKit({ fault })
    const ref = f.kit.spawn(account('account|1'))
    f.deposit(ref, 3)
    f.askBalance(ref)
    f.deposit(ref, 4)
    await f.replies.expectNoMessage()

    stored()
    expect(await f.replies.receiveMessages(2)).toEqual([3, 3])
    await f.replies.expectNoMessage()
    stored()
    await f.replies.expectMessage(7)
  })

  it('loads the state and calls onRecovered without waiting for a command', async () => {
    await using f = persistentKit()
    const recovered = f.kit.createProbe<Account>()
    f.kit.spawn(account('account|1', { onRecovered: (state) => recovered.ref.tell(state) }))

    await recovered.expectMessage({ balance: 0 })
    expect(f.persistence.metrics).toMatchObject({ recoveries: 1, writes: 0 })
  })

  it('resets to the empty state after a deletion, and accepts further writes', async () => {
    await using f = persistentKit()
    const ref = f.kit.spawn(account('account|1'))
    f.deposit(ref, 3)
    ref.tell({ type: 'Close', replyTo: f.replies.ref })
    f.deposit(ref, 5)

    expect(await f.replies.receiveMessages(3)).toEqual([3, 0, 5])
    expect(f.persistence.metrics.writes).toBe(3)
  })

  it('is listed by Persistence.ids() only under the tags of its latest state, and under no tag after a deletion', async () => {
    await using f = persistentKit()
    const tags = ({ balance }: Account): string[] => [balance < 5 ? 'poor' : 'rich']
    const ref = f.kit.spawn(account('account|1', { tags }))
    const found = () =>
      Promise.all(['poor', 'rich'].map((tag) => f.persistence.ids({ tag, limit: 10 })))
    f.deposit(ref, 3)
    await f.replies.expectMessage(3)
    expect(await found()).toEqual([['account|1'], []])
    f.deposit(ref, 4)
    await f.replies.expectMessage(7)
    expect(await found()).toEqual([[], ['account|1']])
    ref.tell({ type: 'Close', replyTo: f.replies.ref })
    await f.replies.expectMessage(0)

    expect(await found()).toEqual([[], []])
  })

  it('stops its actor if Persistence.start has not been called', async () => {
    await using kit = ActorTestKit.create()
    const ref = await kit.expectLogs({ level: 'error' }, () => kit.spawn(account('account|1')))
    await kit.createProbe().expectTerminated(ref)

    expect(() => Persistence.get(kit.system)).toThrow(/Persistence.start/)
    Persistence.start(kit.system, { store: memoryStore() })
    expect(() => Persistence.start(kit.system, { store: memoryStore() })).toThrow(
      /already has a store/,
    )
  })

  it.each(['', 'x'.repeat(501), 'a\nb'])('throws INVALID_ID for an invalid id: %j', (id) => {
    expect(() => account(id)).toThrow(expect.objectContaining({ code: 'INVALID_ID' }))
  })

  it('fails a sharded entity whose persistence id is just its entity id, without the entity type as a prefix', async () => {
    await using f = persistentKit()
    const refusal = { phrase: 'actor failed', cause: /prefix it with the type/ }

    await f.kit.expectLogs(refusal, () => f.kit.spawn(account('4 2', { epoch: 1 }), '4%202'))
    f.askBalance(f.kit.spawn(account('account|4 2', { epoch: 1 }), 'other'))
    await f.replies.expectMessage(0)
  })
})

describe('a DurableState actor', () => {
  const again = SupervisorStrategy.restartWithBackoff({ minMs: 100, maxMs: 100, randomFactor: 0 })

  it('stops if its state cannot be loaded, but retries the load when supervised with a restart strategy', async () => {
    await using f = persistentKit({ fault: failing('Load', 'FailsBefore', 'FailsBefore') })
    const alone = await f.kit.expectLogs({ phrase: 'actor failed' }, () =>
      f.kit.spawn(account('account|1')),
    )
    await f.replies.expectTerminated(alone)

    const supervised = Behaviors.supervise(account('account|1')).onFailure(again)
    const ref = f.kit.spawn(supervised)
    f.deposit(ref, 3)
    await f.replies.expectMessage(3, '1s')
    expect(f.persistence.metrics).toMatchObject({ recoveries: 1, recoveryFailures: 2 })
  })

  it.each<[string, StoreFault, number]>([
    ['was not stored', 'FailsBefore', 4],
    ['was stored', 'FailsAfter', 7],
  ])(
    'sends no reply when a write reports a failure, and restarts from the state in the store (the write %s)',
    async (_, fault, balance) => {
      await using f = persistentKit({ fault: failing('Write', fault) })
      const ref = f.kit.spawn(Behaviors.supervise(account('account|1')).onFailure(again))
      f.deposit(ref, 3)
      f.deposit(ref, 4)

      await f.replies.expectMessage(balance, '1s')
      await f.replies.expectNoMessage()
    },
  )

  it('reloads its state after a failed write, even under SupervisorStrategy.resume', async () => {
    await using f = persistentKit({ fault: failing('Write', 'FailsAfter') })
    const resuming = Behaviors.supervise(account('account|1')).onFailure(SupervisorStrategy.resume)
    const ref = f.kit.spawn(resuming)
    f.deposit(ref, 3)
    f.deposit(ref, 4)

    await f.replies.expectMessage(7)
  })

  it('fails a command with StateNotLoaded if the load fails under SupervisorStrategy.resume, instead of retrying forever', async () => {
    let loads = 0
    const fault = ({ type }: StoreCall): StoreFault | undefined =>
      type === 'Load' && ++loads <= 100 ? 'FailsBefore' : undefined
    await using f = persistentKit({ fault, failuresMax: 1_000 })
    const resuming = Behaviors.supervise(account('account|1')).onFailure(SupervisorStrategy.resume)
    const ref = f.kit.spawn(resuming)
    const asked = ref.ask<number>((replyTo) => ({ type: 'Deposit', amount: 3, replyTo }), {
      timeoutMs: 60_000,
    })

    await expect(asked).rejects.toMatchObject({
      code: 'NOT_DELIVERED',
      message: expect.stringContaining('StateNotLoaded'),
    })
    expect(loads).toBeLessThan(5)
    expect(f.kit.system.deadLetters.counts.get('StateNotLoaded')).toBe(1)
  })

  it('stops when a write gets no response from the store within callTimeoutMs', async () => {
    const fault = ({ type }: StoreCall): Promise<undefined> | undefined =>
      type === 'Write' ? new Promise(() => {}) : undefined
    await using f = persistentKit({ fault, callTimeoutMs: 500 })
    const ref = f.kit.spawn(account('account|1'))
    f.deposit(ref, 3)
    await f.kit.clock.advance('499ms')
    expect(f.persistence.metrics.writeFailures).toBe(0)
    await f.kit.clock.advance('1ms')

    await f.replies.expectTerminated(ref)
    expect(f.persistence.metrics.writeFailures).toBe(1)
  })

  it('keeps its state and calls onRefused when the new state cannot be encoded', async () => {
    await using f = persistentKit()
    const refusals = f.kit.createProbe<string>()
    const ref = f.kit.spawn(
      account('account|1', { onRefused: (_, { type }) => refusals.ref.tell(type) }),
    )
    f.deposit(ref, 3)
    f.deposit(ref, NaN)
    f.deposit(ref, 4)

    expect(await f.replies.receiveMessages(2)).toEqual([3, 7])
    await refusals.expectMessage('Deposit')
    expect(f.persistence.metrics).toMatchObject({ refused: 1, writes: 2 })
  })

  it.each<StoreCall['type']>(['Load', 'Write'])(
    'sends no reply if it is stopped during a store call, and counts the waiting commands as dead letters: %s',
    async (slow) => {
      let goOn: () => void = () => {}
      const fault = async ({ type }: StoreCall): Promise<undefined> => {
        if (type === slow) await new Promise<void>((resolve) => (goOn = resolve))
      }
      await using f = persistentKit({ fault })
      const ref = f.kit.spawn(account('account|1'))
      f.deposit(ref, 3)
      f.deposit(ref, 4)
      await f.kit.settle()
      await f.kit.stop(ref)
      goOn()
      await f.kit.settle()

      await f.replies.expectNoMessage()
      expect(f.persistence.metrics.writes).toBe(slow === 'Write' ? 1 : 0)
      expect(f.kit.system.deadLetters.counts.get('ActorStopped')).toBe(slow === 'Write' ? 1 : 2)
    },
  )

  it('passes its current state to onSignal', async () => {
    await using f = persistentKit()
    const heard = f.kit.createProbe<string>()
    const onSignal = ({ balance }: Account, { type }: Signal): Behavior<Command> => {
      heard.ref.tell(`${type} with ${balance}`)
      return Behaviors.same
    }
    const ref = f.kit.spawn(account('account|1', { onSignal }))
    f.deposit(ref, 3)
    await f.replies.expectMessage(3)
    await f.kit.stop(ref)

    await heard.expectMessage('PostStop with 3')
  })

  it.each([
    ['before the actor has started', false],
    ['while the state is loading', true],
  ])(
    'queues commands up to the commandsMax limit, and counts the excess as MailboxFull dead letters: %s',
    async (_, hasBegun) => {
      const fault = ({ type }: StoreCall): Promise<undefined> | undefined =>
        type === 'Load' ? new Promise(() => {}) : undefined
      await using f = persistentKit({ fault })
      const ref = f.kit.spawn(account('account|1', { commandsMax: 10 }))
      if (hasBegun) await f.kit.settle()
      for (let i = 0; i < 15; i++) f.askBalance(ref)
      await f.kit.settle()

      expect(f.kit.system.deadLetters.counts.get('MailboxFull')).toBe(5)
    },
  )
})

describe('a misspelled option of DurableState.behavior', () => {
  it('throws an error that suggests the correct name', () => {
    const misspelled = { commandMax: 10 } as object

    expect(() => account('account|1', misspelled)).toThrow(
      'there is no setting commandMax; did you mean commandsMax?',
    )
  })
})

describe('two DurableState actors with the same id', () => {
  it('cannot overwrite each other: the second writer fails with a conflict (actor-ts #1166)', async () => {
    await using f = persistentKit()
    const [one, other] = [f.kit.spawn(account('account|1')), f.kit.spawn(account('account|1'))]
    await f.kit.settle()
    f.deposit(one, 3)
    await f.replies.expectMessage(3)
    await f.kit.expectLogs({ phrase: 'actor failed' }, () => f.deposit(other, 4))

    await f.replies.expectTerminated(other)
    expect(f.persistence.metrics).toMatchObject({ writes: 1, conflicts: 1 })
  })

  it('the actor with the older epoch is fenced and stops at its next write, even if supervised', async () => {
    await using f = persistentKit()
    const old = f.kit.spawn(
      Behaviors.supervise(account('account|1', { epoch: 7 })).onFailure(
        SupervisorStrategy.restart(),
      ),
    )
    f.deposit(old, 3)
    await f.replies.expectMessage(3)
    const heir = f.kit.spawn(account('account|1', { epoch: 8 }))
    await f.kit.settle()
    await f.kit.expectLogs(
      {
        phrase:
          'entity has a newer owner; stopping this instance. If this repeats, check for a second cluster using the store',
      },
      () => f.deposit(old, 100),
    )
    await f.replies.expectTerminated(old)
    f.deposit(heir, 4)

    await f.replies.expectMessage(7)
    expect(f.persistence.metrics).toMatchObject({ fenced: 1, conflicts: 0 })
  })
})

describe('a stored state written by a newer release', () => {
  it('is left unchanged, and the actor that loads it stops', async () => {
    await using f = persistentKit()
    await f.store.write({
      id: 'account|1',
      epoch: 0,
      after: 0,
      events: [],
      state: { bytes: new TextEncoder().encode('{}'), version: 2 },
      forgetUpTo: 0,
      tags: [],
    })
    const ref = f.kit.spawn(account('account|1'))
    f.deposit(ref, 3)

    await f.replies.expectTerminated(ref)
    expect(await f.store.load('account|1', 0)).toMatchObject({ revision: 1 })
  })
})

describe('concurrent recoveries', () => {
  it('run at most recoveriesMax at a time, and the recoveries that had to wait complete later', async () => {
    const open: (() => void)[] = []
    const fault = ({ type }: StoreCall): Promise<undefined> | undefined =>
      type === 'Load'
        ? new Promise<undefined>((resolve) => open.push(() => resolve(undefined)))
        : undefined
    await using f = persistentKit({ fault, recoveriesMax: 3 })
    const refs = Array.from({ length: 10 }, (_, i) => f.kit.spawn(account(`account|${i}`)))
    await f.kit.settle()
    expect(open).toHaveLength(3)
    expect(f.persistence.metrics.recoveriesWaiting).toBe(7)
    while (open.length > 0) {
      open.shift()?.()
      await f.kit.settle()
    }

    expect(f.persistence.metrics).toMatchObject({ recoveries: 10, recoveriesWaiting: 0 })
    f.askBalance(refs[9] as (typeof refs)[number])
    await f.replies.expectMessage(0)
  })
})

describe('a slow recovery', () => {
  it('may take longer than the message handler timeout, although that timeout still applies to later commands', async () => {
    let loaded: () => void = () => {}
    const fault = async ({ type }: StoreCall): Promise<undefined> => {
      if (type === 'Load') await new Promise<void>((resolve) => (loaded = resolve))
    }
    await using f = persistentKit({ fault, callTimeoutMs: 60_000 })
    const ref = f.kit.spawn(account('account|1', { onCommand: () => new Promise(() => {}) }))
    f.askBalance(ref)
    await f.kit.clock.advance('50s')
    loaded()
    await f.kit.settle()
    expect(f.persistence.metrics.recoveries).toBe(1)

    await f.kit.expectLogs({ phrase: 'actor failed' }, () => f.kit.clock.advance('30s'))
    await f.replies.expectTerminated(ref)
  })
})

describe('an unreachable store', () => {
  it('fails the persistence health check until it is back, and is not reopened on every actor restart', async () => {
    const store = memoryStore()
    let isUp = false
    const opening = { count: 0 }
    const flaky = Object.assign(Object.create(store) as typeof store, {
      open: () => {
        opening.count++
        return isUp ? Promise.resolve() : Promise.reject(new Error('nobody there'))
      },
      load: store.load.bind(store),
      write: store.write.bind(store),
      ids: store.ids.bind(store),
    })
    await using f = persistentKit({ store: flaky, failuresMax: 2, restMs: 1_000 })
    const strategy = SupervisorStrategy.restartWithBackoff({
      minMs: 100,
      maxMs: 100,
      randomFactor: 0,
    })
    const ref = f.kit.spawn(Behaviors.supervise(account('account|1')).onFailure(strategy))
    f.deposit(ref, 3)
    await f.kit.clock.advance('900ms')
    expect(f.persistence.health).toEqual({ isHealthy: false, reason: 'nobody there' })
    expect(opening.count).toBe(1)
    isUp = true
    await f.kit.clock.advance('2s')

    await f.replies.expectMessage(3)
    expect(f.persistence.health).toEqual({ isHealthy: true })
  })
})
