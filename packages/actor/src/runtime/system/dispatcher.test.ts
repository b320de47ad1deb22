import { describe, expect, it } from 'vitest'
import type { Executor } from '../../platform/platform.ts'
import { Dispatcher, type PendingAsk, type Runnable } from './dispatcher.ts'
import type { SystemCore } from './system-core.ts'

const GUARDIAN = {}

describe('Dispatcher', () => {
  it("runs a system actor's full 32-message turns ahead of slow user actors, without starving the user actors", () => {
    const { dispatcher, turns, log } = world({ messageMs: 1 })
    for (let i = 0; i < 20; i++) new Busy(dispatcher, log, `a${i}`, 50)
    turns.runAll(200)
    log.length = 0
    new Busy(dispatcher, log, 'heartbeat', 64, GUARDIAN)

    turns.runAll()

    expect(log.slice(0, 4).map((turn) => turn.replace(/a\d+ \d+/, 'slow'))).toEqual([
      'heartbeat 32',
      'slow',
      'heartbeat 32',
      'slow',
    ])
    expect(dispatcher.processedCount).toBe(1_064)
  })

  it.each([100, 256, 257, 1_000])(
    'runs a system actor within 100 ms when %i slow actors are queued ahead of it',
    (ahead) => {
      const { dispatcher, turns, log } = world({ messageMs: 5 })
      const names = Array.from({ length: ahead + 300 }, (_, i) => `a${i}`)
      for (const [i, name] of names.entries()) {
        if (i === ahead) new Busy(dispatcher, log, 'heartbeat', 1, GUARDIAN)
        new Busy(dispatcher, log, name, 1)
      }

      turns.runAll()

      expect(log.slice(0, 20)).toContain('heartbeat 1')
      expect(log.toSpliced(log.indexOf('heartbeat 1'), 1)).toEqual(names.map((name) => `${name} 1`))
    },
  )

  it('moves a system actor to the front of a short run queue once the queue has been delayed by 50 ms', () => {
    const { dispatcher, turns, log, world: at } = world({ messageMs: 0.1 })
    for (let i = 0; i < 256; i++) new Busy(dispatcher, log, `a${i}`, 1)
    turns.runAll(1)
    for (const name of log.splice(0)) new Busy(dispatcher, log, name, 1)
    new Busy(dispatcher, log, 'heartbeat', 1, GUARDIAN)
    at.now += 50

    turns.runAll()

    expect(log[0]).toBe('heartbeat 1')
  })

  it('keeps a short run queue in FIFO order, even for a system actor after an idle period', () => {
    const { dispatcher, turns, log, world: at } = world({ messageMs: 1 })
    at.now = 60_000
    for (let i = 0; i < 20; i++) new Busy(dispatcher, log, `a${i}`, 1)
    new Busy(dispatcher, log, 'heartbeat', 1, GUARDIAN)

    turns.runAll()

    expect(log.indexOf('heartbeat 1')).toBe(20)
  })

  it('lets each actor handle up to `throughput` messages, and then moves it to the back of the queue', () => {
    const { dispatcher, turns, log } = world()
    new Busy(dispatcher, log, 'a', 70)
    new Busy(dispatcher, log, 'b', 40)

    turns.runAll()

    expect(log).toEqual(['a 32', 'b 32', 'a 32', 'b 8', 'a 6'])
  })

  it('yields to I/O when the time budget is used up', () => {
    const { dispatcher, turns, log } = world({ messageMs: 0.05 })
    for (const name of ['a', 'b', 'c', 'd']) new Busy(dispatcher, log, name, 100)

    turns.runAll()

    expect(turns.ioPasses).toBeGreaterThan(10)
    expect(turns.longestMs).toBeLessThan(4)
  })

  it('yields to I/O at least every 2 ms once it has observed handlers that take 1 ms', () => {
    const { dispatcher, turns, log } = world({ messageMs: 1 })
    for (let i = 0; i < 20; i++) new Busy(dispatcher, log, `a${i}`, 50)

    turns.runAll(10)
    turns.longestMs = 0
    turns.runAll()

    expect(turns.longestMs).toBeLessThanOrEqual(2)
    expect(dispatcher.processedCount).toBe(1_000)
  })

  it('yields for several event loop iterations after each slow handler, so that the process can accept connections', () => {
    const { dispatcher, turns, log } = world({ messageMs: 3 })
    for (let i = 0; i < 100; i++) new Busy(dispatcher, log, `a${i}`, 1)

    turns.runAll()

    expect(turns.ioPasses).toBeGreaterThan(500)
  })

  it.each([
    ['at once, in the same event loop iteration', {}, 0, 0],
    ['after another I/O pass if recent handlers were slow', { messageMs: 3 }, 6, 1],
    ['after another I/O pass if the clock is virtual', { isVirtual: true }, 0, 1],
  ])(
    'runs an actor that is woken just after onIo has reported I/O: %s',
    (_, settings, earlier, ioPasses) => {
      const { dispatcher, turns, log, world: at } = world(settings)
      for (let i = 0; i < earlier; i++) new Busy(dispatcher, log, 'earlier', 1)
      turns.runAll()
      const before = turns.ioPasses
      at.now += 1_000

      dispatcher.onIo()
      new Busy(dispatcher, log, 'woken', 1)
      turns.runAll()

      expect([log.at(-1), turns.ioPasses - before]).toEqual(['woken 1', ioPasses])
    },
  )

  it('starts only one new time budget per onIo call, even if actors are woken several times afterward', () => {
    const { dispatcher, turns, log } = world({ messageMs: 0.15 })
    dispatcher.onIo()
    for (let i = 0; i < 3; i++) {
      new Busy(dispatcher, log, 'a', 1)
      turns.runAll()
    }
    expect(turns.ioPasses).toBe(1)
  })

  it('does not yield for extra event loop iterations during a short series of slow handlers', () => {
    const { dispatcher, turns, log } = world({ messageMs: 3 })
    for (let i = 0; i < 10; i++) new Busy(dispatcher, log, `a${i}`, 1)

    turns.runAll()

    expect([log.length, turns.ioPasses < 10]).toEqual([10, true])
  })

  it.each([
    ['longer if queued actors had to wait for I/O', 100, 10],
    ['not longer if the system was merely idle', 0, 2],
  ])(
    'adapts how long it runs slow handlers before it yields to I/O again: %s',
    (_, waiting, expectedMs) => {
      const { dispatcher, turns, log, world: at } = world({ messageMs: 1 })
      const add = (count: number) => {
        for (let i = 0; i < count; i++) new Busy(dispatcher, log, 'a', 1)
      }
      add(20 + waiting)
      turns.runAll(10)
      at.now += 9
      add(100)
      const before = at.now

      turns.runAll(1)

      expect(at.now - before).toBe(expectedMs)
    },
  )

  it('returns to full turns of 32 messages when handlers become fast again', () => {
    const { dispatcher, turns, log, world: at } = world({ messageMs: 1 })
    new Busy(dispatcher, log, 'slow', 50)
    turns.runAll()
    at.messageMs = 0
    for (const name of ['fast', 'other']) new Busy(dispatcher, log, name, 5_000)

    turns.runAll()

    expect(log.at(-4)).toBe('fast 32')
  })

  it.each([
    ['short', 0.01, 0.3],
    ['long', 10, 50],
  ])(
    'yields to I/O during an unbroken chain of actor turns, each of which schedules the next (%s turns)',
    (_, turnMs, longestMs) => {
      const { dispatcher, turns, world: at } = world()
      let hops = 0
      const actor: Runnable = {
        run: () => {
          dispatcher.processedCount++
          at.now += turnMs
          // As a promise would: when the turn is over.
          if (++hops < 1_000) turns.later.push(() => dispatcher.schedule(actor))
        },
      }
      dispatcher.schedule(actor)

      turns.runAll()

      expect(hops).toBe(1_000)
      expect(turns.ioPasses).toBeGreaterThan(20)
      expect(turns.longestMs).toBeLessThanOrEqual(longestMs)
    },
  )

  it('rarely reads the clock during a chain of short turns, as in sequential asks', () => {
    const { dispatcher, turns, world: at } = world()
    let hops = 0
    const actor: Runnable = {
      run: () => {
        dispatcher.processedCount++
        at.now += 0.000_3
        if (++hops < 1_000) turns.later.push(() => dispatcher.schedule(actor))
      },
    }
    dispatcher.schedule(actor)

    turns.runAll()

    expect(hops).toBe(1_000)
    expect(at.readings).toBeLessThan(50)
  })

  it('yields to I/O during a long series of sequential asks', () => {
    const { dispatcher, turns, world: at } = world()
    let answers = 0
    const ask = (): void => {
      const question = new Asked()
      void dispatcher.wakeForAsk(question)
      dispatcher.schedule({
        run: () => {
          dispatcher.processedCount++
          at.now += 0.01
          question.isPending = false
          if (++answers < 1_000) turns.later.push(ask)
        },
      })
    }
    ask()

    turns.runAll()

    expect(answers).toBe(1_000)
    expect(turns.ioPasses).toBeGreaterThan(20)
    expect(turns.longestMs).toBeLessThanOrEqual(0.3)
  })

  it('counts a scheduling round that an ask starts in its `rounds` counter', () => {
    const { dispatcher, turns, log } = world()
    new Busy(dispatcher, log, 'first', 1)
    turns.runAll()
    const before = dispatcher.runCount

    expect(dispatcher.wakeForAsk(new Asked())).toBeInstanceOf(Promise)
    new Busy(dispatcher, log, 'asked', 1)
    turns.runAll()

    expect(log).toEqual(['first 1', 'asked 1'])
    expect(dispatcher.runCount).toBe(before + 1)
  })

  it('throws an internal runtime error to the event loop, not to the caller of a pending ask', async () => {
    const { dispatcher, turns, log } = world()
    new Busy(dispatcher, log, 'first', 1)
    turns.runAll()
    const outcome = dispatcher.wakeForAsk(new Asked())
    dispatcher.schedule({
      run: () => {
        throw new Error('logger is broken')
      },
    })
    new Busy(dispatcher, log, 'other', 1)

    expect(() => turns.runAll()).toThrow('logger is broken')
    turns.runAll()

    expect(await outcome).toBe('still open')
    expect(log).toEqual(['first 1', 'other 1'])
  })

  it('continues with the remaining actors after an internal runtime error', () => {
    const { dispatcher, turns, log } = world()
    dispatcher.schedule({
      run: () => {
        throw new Error('logger is broken')
      },
    })
    new Busy(dispatcher, log, 'other', 1)

    expect(() => turns.runAll()).toThrow('logger is broken')
    turns.runAll()

    expect(log).toEqual(['other 1'])
  })
})

describe("the dispatcher's time budget between yields to I/O", () => {
  const CHEAP_MS = 0.000_1

  /** A dispatcher whose last messages were cheap, and the actors that a test adds to it. */
  function afterCheapMessages(options: { isVirtual?: boolean; isNew?: boolean } = {}) {
    const made = world({ messageMs: options.isVirtual ? 0 : CHEAP_MS, ...options })
    const add = (name: string, messages: number, messageMs?: number, parent?: unknown): Busy =>
      new Busy(made.dispatcher, made.log, name, messages, parent, messageMs)
    const addToApp = (name: string, messages: number, messageMs?: number): void =>
      void made.dispatcher.appActors.add(add(name, messages, messageMs, GUARDIAN))
    // A new system interrupts no turn.
    if (!options.isNew && !options.isVirtual) add('early', 110, 1)
    made.turns.runAll()
    made.dispatcher.processedCount = 0
    add('cheap', 1_000)
    made.turns.runAll()
    made.turns.longestMs = 0
    made.log.length = 0
    return { ...made, add, addToApp }
  }

  it.each([
    [300, 1],
    [1, 300],
    [10, 30],
  ])(
    'makes the dispatcher yield within 2 ms when, after a period of fast messages, %i actors get %i slow messages each',
    (actors, messages) => {
      const { dispatcher, turns, add } = afterCheapMessages()
      for (let i = 0; i < actors; i++) add(`a${i}`, messages, 1)

      turns.runAll()

      expect(turns.longestMs).toBeCloseTo(2)
      expect(dispatcher.processedCount).toBe(1_300)
    },
  )

  it.each([
    [3, 300, 1, 4],
    [3, 1, 300, 4],
    [900, 300, 1, 32],
    [900, 1, 300, 128],
  ])(
    'after %i fast messages, when %i actors get %i slow messages each, makes the dispatcher yield within %i slow messages',
    (cheap, actors, messages, most) => {
      const { dispatcher, turns, add } = afterCheapMessages()
      for (let i = 0; i < cheap; i++) add(`cheap${i}`, 1)
      for (let i = 0; i < actors; i++) add(`a${i}`, messages, 1)

      turns.runAll()

      expect(Math.floor(turns.longestMs)).toBeLessThanOrEqual(most)
      expect(dispatcher.processedCount).toBe(1_300 + cheap)
    },
  )

  it('makes the dispatcher yield within 32 turns when a chain of fast actor turns becomes slow', () => {
    const { dispatcher, turns, world: at } = world()
    let hops = 0
    const actor: Runnable = {
      run: () => {
        at.now += hops < 1_000 ? CHEAP_MS : 1
        if (++hops < 1_300) turns.later.push(() => dispatcher.schedule(actor))
      },
    }
    dispatcher.schedule(actor)

    turns.runAll()

    expect(hops).toBe(1_300)
    expect(Math.floor(turns.longestMs)).toBeLessThanOrEqual(32)
  })

  it("interrupts no actor's turn in a new system, where handlers may be slow only because they have not warmed up", () => {
    const { dispatcher, turns, log } = world({ messageMs: 1 })
    new Busy(dispatcher, log, 'a', 10)

    turns.runAll()

    expect(Math.round(turns.longestMs)).toBe(10)
  })

  it('lets an actor finish its interrupted turn before the next actor runs', () => {
    const { turns, log, add } = afterCheapMessages()
    add('a', 20, 1)
    add('b', 1, 1)

    turns.runAll()

    expect(log).toEqual(['a 20', 'b 1'])
  })

  it.each([
    [2, 30, 1],
    [8, 10, 1],
    [2, 16, 50],
  ])(
    'lets %i actors finish a burst of %i messages of %i ms each before a stop message that was queued later',
    (actors, each, ms) => {
      const { turns, log, add } = afterCheapMessages({ isNew: true })
      for (let i = 0; i < actors; i++) add(`a${i}`, each, ms)
      add('stop', 1)

      turns.runAll()

      expect(log.at(-1)).toBe('stop 1')
    },
  )

  it('does not shorten later actor turns because of a slow actor that ran while no other actor was waiting', () => {
    const { turns, log, add } = afterCheapMessages()
    for (let i = 0; i < 8; i++) {
      add('alone', 30, 10)
      turns.runAll()
    }
    add('a', 32)
    add('stop', 1)

    turns.runAll()

    expect(log.slice(-2)).toEqual(['a 32', 'stop 1'])
  })

  it('is enforced with a low-resolution clock once the clock has advanced while handlers ran', () => {
    const { turns, add } = afterCheapMessages({ isVirtual: true })
    add('first', 300, 1)
    turns.runAll()
    add('second', 300, 1)
    turns.runAll()
    turns.longestMs = 0
    add('third', 300, 1)

    turns.runAll()

    expect(turns.longestMs).toBeCloseTo(2)
  })

  it('shortens actor turns when a full turn of 32 messages takes too long, even if each single message is fast', () => {
    const { turns, log, add } = afterCheapMessages()
    for (const name of ['a', 'b']) add(name, 5_000, 0.04)

    turns.runAll()

    expect(Math.max(...log.slice(-20, -1).map((turn) => Number(turn.slice(2))))).toBeLessThan(16)
  })

  it("also applies to an app's top-level actors, which still run ahead of 300 other queued actors", () => {
    const { dispatcher, turns, log, add, addToApp } = afterCheapMessages()
    for (let i = 0; i < 300; i++) add(`sharded${i}`, 1, 1)
    for (const name of ['a', 'b', 'c']) addToApp(name, 100, 1)

    turns.runAll()

    expect(log.slice(0, 4).map((turn) => turn.split(' ')[0])).toEqual(['a', 'b', 'c', 'sharded0'])
    expect(turns.longestMs).toBeCloseTo(2)
    expect(dispatcher.processedCount).toBe(1_600)
  })

  it("lets an app's fast top-level actor handle 32 messages per turn between the slow handlers of other actors", () => {
    const { turns, log, add, addToApp } = afterCheapMessages()
    for (let i = 0; i < 250; i++) add(`sharded${i}`, 1, 1)
    while (log.length < 220) turns.runAll(1)
    addToApp('lookup', 96)

    turns.runAll()

    expect(log.filter((turn) => turn.startsWith('lookup'))).toEqual(Array(3).fill('lookup 32'))
  })

  it.each([0, 300])(
    'lets a system actor run before slow app actors have handled 32 more messages (other queued actors: %i)',
    (others) => {
      const { turns, log, add, addToApp, world: at } = afterCheapMessages()
      at.messageMs = 20
      for (let i = 0; i < others; i++) add(`sharded${i}`, 10)
      for (let i = 0; i < 10; i++) addToApp(`a${i}`, 1_000)
      turns.runAll(40)
      log.length = 0
      add('heartbeat', 32, 0.05, GUARDIAN)

      turns.runAll(100)

      expect(log).toContain('heartbeat 32')
      const ahead = log.slice(0, log.indexOf('heartbeat 32'))
      expect(ahead.reduce((sum, turn) => sum + Number(turn.split(' ')[1]), 0)).toBeLessThan(32)
    },
  )

  it.each([2, 3, 4, 5])(
    'loses none of %i slow app actors when all of them are moved from the regular run queue to the urgent queue',
    (actors) => {
      const { dispatcher, turns, addToApp } = afterCheapMessages()
      for (let i = 0; i < actors; i++) addToApp(`a${i}`, 50, 60)

      turns.runAll()

      expect(dispatcher.processedCount).toBe(1_000 + 50 * actors)
    },
  )

  it('is checked only about every 128 messages on a virtual clock, because test kits limit the number of clock readings', () => {
    const { turns, add, world: at } = afterCheapMessages({ isVirtual: true })
    at.readings = 0

    for (let run = 0; run < 256; run++) {
      for (const name of ['a', 'b', 'c', 'd']) add(name, 40)
      turns.runAll()
    }

    expect(at.readings).toBeLessThan(256 + 16)
  })

  it('does not shorten turns on a virtual clock, where app and system actors still run ahead of 300 other queued actors', () => {
    const { turns, log, add, addToApp } = afterCheapMessages({ isVirtual: true })
    for (let i = 0; i < 300; i++) add(`s${i}`, 1)
    addToApp('app', 40)
    add('heartbeat', 40, 0, GUARDIAN)

    turns.runAll()

    expect(log.slice(0, 6).join()).toBe('app 32,heartbeat 32,s0 1,app 8,heartbeat 8,s1 1')
  })
})

interface World {
  now: number
  readings: number
  messageMs: number
  last?: Runnable
}

function world({ messageMs = 0, isVirtual = false } = {}) {
  const at: World = { now: 0, readings: 0, messageMs }
  const turns = new Turns(at)
  const log: string[] = []
  const clock = {
    monotonicMs: () => {
      // A real clock has advanced by the second reading.
      return at.readings++ === 0 && !isVirtual ? -1e-6 : at.now
    },
    wallMs: () => 0,
  }
  const dispatcher = new Dispatcher(
    { systemGuardian: GUARDIAN } as SystemCore,
    clock,
    turns,
    32,
    0.2,
  )
  times.set(dispatcher, at)
  return { dispatcher, turns, log, world: at }
}

const times = new WeakMap<Dispatcher, World>()

/** Runs turns when told to, and notes how long I/O had to wait at most. */
class Turns implements Executor {
  ioPasses = 0
  longestMs = 0
  /** What promises do once the turn is over. */
  readonly later: (() => void)[] = []
  readonly #world: World
  readonly #turns: (() => void)[] = []
  #ioAt = 0

  constructor(world: World) {
    this.#world = world
  }

  soon(turn: () => void): void {
    this.#turns.push(turn)
  }

  soonFor(turn: () => unknown): Promise<unknown> {
    return new Promise((resolve) => this.#turns.push(() => resolve(turn())))
  }

  afterIo(turn: () => void): void {
    this.#turns.push(() => {
      this.ioPasses++
      this.letIoIn()
      turn()
    })
  }

  letIoIn(): void {
    this.longestMs = Math.max(this.longestMs, this.#world.now - this.#ioAt)
    this.#ioAt = this.#world.now
  }

  /** A turn that only polls for I/O after slow handlers does not count toward `most`. */
  runAll(most = Infinity): void {
    for (let i = 0; i < most; i++) {
      const turn = this.#turns.shift()
      if (turn === undefined) return this.letIoIn()
      const before = this.#world.now
      turn()
      if (this.#world.messageMs >= 1 && this.#world.now === before) i--
      for (const each of this.later.splice(0)) each()
    }
  }
}

class Asked implements PendingAsk {
  isPending = true

  takeOutcome(): string {
    return this.isPending ? 'still open' : 'answered'
  }
}

/** An actor with `left` messages. The log has one entry for those that it handles in a row. */
class Busy implements Runnable {
  readonly parent: unknown
  readonly #dispatcher: Dispatcher
  readonly #log: string[]
  readonly #name: string
  readonly #messageMs: number | undefined
  #left: number

  constructor(
    dispatcher: Dispatcher,
    log: string[],
    name: string,
    left: number,
    parent?: unknown,
    messageMs?: number,
  ) {
    this.#messageMs = messageMs
    this.parent = parent
    this.#dispatcher = dispatcher
    this.#log = log
    this.#name = name
    this.#left = left
    dispatcher.schedule(this)
  }

  run(throughput: number): void {
    const count = Math.min(throughput, this.#left)
    const at = times.get(this.#dispatcher)
    if (at !== undefined) at.now += count * (this.#messageMs ?? at.messageMs)
    this.#left -= count
    this.#dispatcher.processedCount += count
    const isInARow = at?.last === this && this.#log.length > 0
    const before = isInARow ? Number(this.#log.pop()?.split(' ').at(-1)) : 0
    this.#log.push(`${this.#name} ${before + count}`)
    if (at !== undefined) at.last = this
    if (this.#left > 0) this.#dispatcher.schedule(this)
  }
}
