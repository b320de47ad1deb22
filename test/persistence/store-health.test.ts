import { Behaviors, SupervisorStrategy } from '@troupe/actor'
import { memoryStore, type PersistenceStore } from '@troupe/persistence'
import { describe, expect, it } from 'vitest'
import { account, persistentKit } from './account.ts'

/** A store that answers nobody while it has a `failure`, and how often somebody has tried. */
class FailingStore implements PersistenceStore {
  readonly #store = memoryStore()
  readonly name = 'failing'
  failure: string | undefined
  calls = 0

  constructor(failure?: string) {
    this.failure = failure
  }

  readonly open = () => this.#try(() => this.#store.open())
  readonly load = (id: string, epoch: number) => this.#try(() => this.#store.load(id, epoch))
  readonly events = (id: string, after: number, limit: number) =>
    this.#try(() => this.#store.events(id, after, limit))
  readonly write: PersistenceStore['write'] = (write) => this.#try(() => this.#store.write(write))
  readonly ids: PersistenceStore['ids'] = (query) => this.#try(() => this.#store.ids(query))
  readonly close = () => this.#store.close()

  async #try<T>(act: () => Promise<T>): Promise<T> {
    this.calls++
    if (this.failure !== undefined) throw new Error(this.failure)
    return act()
  }
}

describe('the health of a store that no actor has used yet', () => {
  it('Persistence is not ready until it has reached the store, and retries every few seconds', async () => {
    const store = new FailingStore('wrong password')
    await using f = persistentKit({ store })
    await f.kit.clock.advance('60s')

    expect(f.persistence.isReady).toBe(false)
    expect(f.persistence.health).toEqual({ isHealthy: false, reason: 'wrong password' })
    expect(store.calls).toBeGreaterThan(5)
    expect(store.calls).toBeLessThan(15)
    expect(
      f.kit.logs.withPhrase(
        'store unavailable; loads and writes fail until it recovers. Check the reason field',
      ),
    ).toHaveLength(1)

    store.failure = undefined
    await f.kit.clock.advance('10s')
    expect(f.persistence.isReady).toBe(true)
    expect(f.persistence.health).toEqual({ isHealthy: true })
  })

  it('Persistence reports itself unhealthy within 5 s of a store failure, but stays ready', async () => {
    const store = new FailingStore()
    await using f = persistentKit({ store })
    await f.kit.settle()
    expect(f.persistence.health).toEqual({ isHealthy: true })

    store.failure = 'connection refused'
    await f.kit.clock.advance('5s')
    expect(f.persistence.health).toEqual({ isHealthy: false, reason: 'connection refused' })
    // Also after so many failures that it gets a rest, and is tried again.
    await f.kit.clock.advance('120s')
    expect(f.persistence.health).toEqual({ isHealthy: false, reason: 'connection refused' })
    expect(f.persistence.isReady).toBe(true)

    store.failure = undefined
    await f.kit.clock.advance('10s')
    expect(f.persistence.health).toEqual({ isHealthy: true })
  })
})

describe('a failing store', () => {
  const backoff = SupervisorStrategy.restartWithBackoff({
    minMs: 200,
    maxMs: 10_000,
    randomFactor: 0,
  })
  const supervised = (id: string) => Behaviors.supervise(account(id)).onFailure(backoff)

  it('is logged at error level once, although many supervised actors keep retrying', async () => {
    const store = new FailingStore()
    await using f = persistentKit({ store, failuresMax: 5 })
    const refs = Array.from({ length: 50 }, (_, n) => f.kit.spawn(supervised(`account|${n}`)))
    await f.kit.settle()

    store.failure = 'connection refused'
    for (const ref of refs) f.deposit(ref, 1)
    await f.kit.clock.advance('60s')

    const errors = f.kit.logs.records.filter(({ level }) => level === 'error')
    expect(errors.map(({ phrase }) => phrase)).toEqual([
      'store unavailable; loads and writes fail until it recovers. Check the reason field',
    ])
    expect(f.kit.logs.withPhrase('actor failed').length).toBeGreaterThan(50)
  })

  it("is logged at error level for only the first 10 of an actor's 100 failed starts", async () => {
    const store = new FailingStore('connection refused')
    await using f = persistentKit({ store, failuresMax: 3 })
    await f.kit.settle()
    for (let n = 0; n < 100; n++) {
      f.kit.spawn(account('account|1'))
      await f.kit.settle()
    }

    const failed = f.kit.logs.withPhrase('actor failed')
    expect(failed).toHaveLength(100)
    expect(failed.filter(({ level }) => level === 'error')).toHaveLength(10)
  })

  it('is logged with its location, and the error of a failed load names both the entity and that location', async () => {
    const store = Object.assign(new FailingStore('no space left'), { place: '/data/states.mdb' })
    await using f = persistentKit({ store })
    f.kit.spawn(account('account|1'))
    await f.kit.settle()

    expect(
      f.kit.logs.withPhrase(
        'store unavailable; loads and writes fail until it recovers. Check the reason field',
      )[0]?.fields,
    ).toMatchObject({
      place: '/data/states.mdb',
    })
    expect(String(f.kit.logs.withPhrase('actor failed')[0]?.fields['err'])).toContain(
      'account|1 could not be loaded from /data/states.mdb (failing)',
    )
  })

  it('makes an actor under restart() pause between its loads after ten failures', async () => {
    await using f = persistentKit({ store: new FailingStore('connection refused') })
    let starts = 0
    // The limit ends a busy loop, in which the clock could not advance.
    const counted = Behaviors.setup(() =>
      ++starts > 500 ? Behaviors.ignore : account('account|1'),
    )
    f.kit.spawn(Behaviors.supervise(counted).onFailure(SupervisorStrategy.restart()))
    await f.kit.settle()
    expect(starts).toBe(11)
    await f.kit.clock.advance('3s')

    expect(starts).toBeGreaterThan(30)
    expect(starts).toBeLessThan(45)
  })

  it('causes an error log entry for an unsupervised actor that stops because it cannot load its state', async () => {
    await using f = persistentKit({ store: new FailingStore('connection refused') })
    await f.kit.settle()
    f.kit.spawn(account('account|1'))
    await f.kit.settle()

    const [failed] = f.kit.logs.withPhrase('actor failed')
    expect(failed).toMatchObject({
      level: 'error',
      fields: { decision: 'Stop', messageType: 'LoadState' },
    })
  })
})
