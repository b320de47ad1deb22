import type { RowChange } from '@troupe/persistence'
import { describe, expect, it } from 'vitest'
import {
  callOf,
  type Dice,
  FakeStore,
  forSeeds,
  HOUR,
  MINUTE,
  START,
} from '../machines.test-support.ts'
import {
  type Call,
  type CallKey,
  NOTHING,
  type Outcome,
  type Reply,
  SKEW_MS,
  UNTIL_RELEASED,
} from '../protocol.ts'
import { formatCallId } from '../../client/call-ids.ts'
import { CallHistory, type Run, type Verdict } from './call-history.ts'
import { EXPIRIES } from './receipt-rows.ts'

const DAY = 24 * HOUR
const result = (value: string): Outcome => ({ type: 'Result', value })
const failure = (message: string): Outcome => ({ type: 'Failure', kind: 'User', message })
const CHANGE: Run = { reply: result('1'), hasChanged: true }

/** Drives a history in the order in which an entity does. */
class Entity {
  now = START
  readonly store = new FakeStore()
  readonly capacity = { mayUseRows: true, resultBytesMax: Infinity }
  history = new CallHistory('e', this.capacity, {}, [], START)
  /** The entity's state: the result of each change, by its name. */
  applied = new Map<string, Reply>()
  #storedApplied = this.applied
  #isChanged = false
  #waiters: (() => void)[] = []
  #inFlight: { store(): void; readonly waiters: (() => void)[] } | undefined

  constructor() {
    this.reload()
  }

  call(call: Call, run: () => Run, lookahead: readonly Call[] = []): Verdict {
    const { history, now } = this
    if (!history.knows(call, now))
      this.#lookUp([call, ...lookahead].flatMap((each) => history.idsOf(each, now)))
    const verdict = history.decide(call, now) ?? history.conclude(call, run(), now)
    this.#isChanged ||= verdict.needsWrite
    history.forget(call, now)
    return verdict
  }

  /** Whether the method of `call` runs. If so, it changes the entity. */
  runs(call: Call): boolean {
    let hasRun = false
    this.call(call, () => ((hasRun = true), CHANGE))
    return hasRun
  }

  release(id: string): void {
    const { history } = this
    if (history.hasRows) this.#lookUp([id])
    if (history.release(id, this.now) && history.hasRows) this.#isChanged = true
    history.rows.forget(id)
  }

  /** Returns the ids whose holders are to be asked. */
  sweep(pageSize = 1_000): string[] {
    const { history, now } = this
    let heldRows: string[] = []
    if (history.hasRows) {
      this.flush()
      const page = this.store.range(EXPIRIES).slice(0, pageSize)
      heldRows = history.rows.sweep(page, page.length < pageSize, now)
      this.#lookUp(heldRows)
    }
    const held = history.sweep(heldRows, now)
    for (const id of heldRows) history.rows.forget(id)
    this.#isChanged = true
    return held.map(({ id }) => id)
  }

  whenDurable(waiter: () => void): void {
    const waiters = this.#isChanged ? this.#waiters : this.#inFlight?.waiters
    if (waiters === undefined) waiter()
    else waiters.push(waiter)
  }

  /** Confirms the write in flight, and starts the next one. */
  advance(): void {
    const confirmed = this.#inFlight
    this.#inFlight = undefined
    confirmed?.store()
    if (confirmed) this.history.written()
    for (const waiter of confirmed?.waiters ?? []) waiter()
    if (!this.#isChanged) return
    const [rows, applied]: [RowChange[], Map<string, Reply>] = [[], new Map(this.applied)]
    const write = this.history.write(this.store.revision, this.now, rows)
    const store = (): void => {
      this.store.apply({ ...write, rows })
      this.#storedApplied = applied
    }
    this.#inFlight = { store, waiters: this.#waiters.splice(0) }
    this.#isChanged = false
  }

  flush(): void {
    this.advance()
    this.advance()
  }

  /** A new owner takes over. `arrives`: the write in flight is stored, but never confirmed. */
  reload(arrives = false): void {
    if (arrives) this.#inFlight?.store()
    this.#inFlight = undefined
    this.#isChanged = false
    this.#waiters = []
    this.applied = new Map(this.#storedApplied)
    const record = this.store.load()
    const events = record.hasReceipts ? this.store.events : []
    this.history = new CallHistory('e', this.capacity, record, events, this.now)
  }

  failOver(): void {
    this.flush()
    this.reload()
  }

  #lookUp(ids: readonly string[]): void {
    const keys = this.history.rows.lookUp(ids)
    this.history.rows.found(
      keys,
      keys.map((key) => this.store.rows.get(key)),
    )
    const unscanned = this.history.rows.nextScan()
    const page = unscanned && this.store.range(unscanned).slice(0, 20)
    if (page) this.history.rows.scanned(page, page.length < 20)
  }
}

const held = (now: number): Partial<CallKey> => ({ holder: 'h', checkAt: now + HOUR + MINUTE })
const clientKey = (name: string, now: number, isRetry: boolean): CallKey => ({
  id: `client:${name}`,
  until: now + (isRetry ? DAY : MINUTE + 2 * SKEW_MS),
})
const ownKey = (name: string, now: number): CallKey => ({
  id: `key:${name}`,
  until: now + DAY,
  fingerprint: 'f',
})

type Keys = (name: string, now: number, isRetry: boolean) => Partial<Call>
const KINDS = {
  plain: () => ({}),
  client: (...args) => ({ key: clientKey(...args) }),
  numberedClient: (...args) => ({ key: clientKey(...args) }),
  idempotent: (name, now) => ({ key: ownKey(name, now) }),
  idempotentClient: (name, now, isRetry) => ({
    key: ownKey(name, now),
    attemptKey: clientKey(name, now, isRetry),
  }),
  nested: (name, now) => ({ key: { id: `${name}/pay/1`, until: now + 10 * MINUTE } }),
  heldNested: (name, now) => ({ key: { id: `${name}/pay/1`, until: now + DAY, ...held(now) } }),
  send: (id, now) => ({ key: { id, until: UNTIL_RELEASED, ...held(now) } }),
  numberedSend: (name, now) => ({
    key: { id: `series:${name}.1`, until: UNTIL_RELEASED, ...held(now) },
  }),
} satisfies Record<string, Keys>
type Kind = keyof typeof KINDS

function attempt(kind: Kind, isRetry = false, now = START, fields: Partial<Call> = {}): Call {
  const keys: Keys = KINDS[kind]
  return callOf({ isRetry, deadline: now + MINUTE, ...keys('x', now, isRetry), ...fields })
}

describe('CallHistory', () => {
  const RUNS: readonly Run[] = [
    CHANGE,
    { reply: result('2'), hasChanged: false },
    { reply: failure('no'), hasChanged: false },
    { reply: result('3'.repeat(5_000)), hasChanged: false },
    {
      reply: result('4'),
      hasChanged: false,
      reach: {
        hasCalled: true,
        hasReadCallId: false,
        hasNestedChange: true,
        hasChangedTwice: false,
        isCutShort: false,
        keepsFailures: false,
      },
    },
  ]

  // One letter for each of RUNS: change, no change, refusal, large read, only nested calls. It says what a new owner
  // recognizes. K: the key from any node. S: the calling node's own attempts. -: nothing. v: nothing, and the reply
  // is marked as volatile.
  it.each<[Kind, string, string]>([
    ['plain', 'Svvvv', 'SSS-S'],
    ['client', 'Kvvvv', 'KKK-K'],
    ['idempotent', 'KKvKK', 'KKSKK'],
    ['idempotentClient', 'KKvKK', 'KKKKK'],
    ['nested', 'Kvvvv', 'KSS-S'],
    ['heldNested', 'Kvvvv', 'KSS-S'],
    ['send', 'KK-KK', 'KK-KK'],
    ['numberedSend', 'KK-KK', 'KK-KK'],
  ])(
    'stores a deduplication record depending on call kind and outcome (kind: %s; expected codes on a first attempt: %s; on a retry: %s)',
    (kind, first, retry) => {
      const letter = (run: Run, isRetry: boolean): string => {
        const entity = new Entity()
        const { reply, needsWrite } = entity.call(attempt(kind, isRetry), () => run)
        expect(reply).toMatchObject(run.reply)
        entity.failOver()
        const repeat = entity.history.decide(attempt(kind, !isRetry), START)
        expect(repeat !== undefined).toBe(needsWrite)
        if (repeat === undefined) return 'isVolatile' in reply ? 'v' : '-'
        expect(repeat.reply).toEqual(kind === 'numberedSend' ? NOTHING : run.reply)
        expect(reply).not.toHaveProperty('isVolatile')
        return entity.runs(attempt(kind, false, START, { caller: 'b' })) ? 'S' : 'K'
      }

      const letters = [false, true].map((isRetry) =>
        RUNS.map((run) => letter(run, isRetry)).join(''),
      )
      expect(letters).toEqual([first, retry])
    },
  )

  it("replies to a retry of a failed call with the first attempt's error, without running the call again", () => {
    const entity = new Entity()
    entity.call(attempt('plain'), () => RUNS[2] as Run)

    expect(entity.call(attempt('plain', true), () => CHANGE)).toEqual({
      reply: failure('no'),
      needsWrite: true,
    })
  })

  it('runs a call again if the earlier call with the same idempotency key failed', () => {
    const entity = new Entity()
    entity.call(attempt('idempotentClient', true), () => RUNS[2] as Run)
    const key = { ...ownKey('x', START), fingerprint: 'other' }

    expect(entity.runs(attempt('idempotent', false, START, { sequence: 2 }))).toBe(true)
    expect(entity.call(callOf({ sequence: 3, key }), () => CHANGE).reply).toMatchObject({
      code: 'IDEMPOTENCY_KEY_REUSED',
    })
  })

  it.each<[Kind, boolean]>([
    ['client', false],
    ['idempotent', true],
  ])(
    "extends the lifetime of a call's receipt on a retry, unless the call has an idempotency key (call kind: %s)",
    (kind, runsAgain) => {
      const entity = new Entity()
      entity.runs(attempt(kind))
      entity.runs(attempt(kind, true, (entity.now += MINUTE), { caller: 'b' }))
      entity.failOver()

      expect(entity.runs(attempt(kind, false, (entity.now += DAY - 1), { caller: 'c' }))).toBe(
        runsAgain,
      )
    },
  )

  it.each<[Kind, string, number]>([
    ['send', 'x', 2 * MINUTE],
    ['heldNested', 'x/pay/1', 2 * MINUTE],
    ['idempotent', 'key:x', DAY],
  ])(
    'delays the expiry of a receipt that the caller has released (call kind: %s)',
    (kind, id, keptMs) => {
      const entity = new Entity()
      const call = attempt(kind)
      entity.runs({ ...call, key: { ...(call.key as CallKey), ...held(START) } })
      entity.release(id)

      entity.sweep()
      expect(entity.history.earliest).toBe(START + keptMs)
    },
  )

  it("does not ask the caller about a receipt before the checkAt time of the call's latest attempt", () => {
    const entity = new Entity()
    const call = attempt('heldNested')
    const checkedAt = (checkAt: number): Call => ({
      ...call,
      key: { ...(call.key as CallKey), checkAt },
    })
    entity.runs(checkedAt(START + HOUR))
    entity.runs({ ...checkedAt(START + 3 * HOUR), caller: 'b' })

    entity.now += 2 * HOUR
    expect(entity.sweep()).toEqual([])
    entity.now += 2 * HOUR
    expect(entity.sweep()).toEqual(['x/pay/1'])
  })

  it("stores large call results in separate rows until the caller's session expires", () => {
    const entity = new Entity()
    const calls = [1, 2, 3].map((sequence) => callOf({ sequence }))
    const replies = calls.map(({ sequence }) => result(String(sequence).repeat(100_000)))
    for (const [i, call] of calls.entries())
      entity.call(call, () => ({ reply: replies[i] as Reply, hasChanged: true }))
    entity.failOver()

    expect(entity.store.rows.size).toBe(2)
    expect(calls.map((call) => textOf(entity.call(call, () => CHANGE).reply))).toEqual(
      replies.map(textOf),
    )
    entity.now += 2 * MINUTE
    entity.sweep()
    entity.flush()
    expect(entity.store.rows.size).toBe(0)
  })

  it('rejects new calls while the storage for call results is full, until old results expire', () => {
    const entity = new Entity()
    Object.assign(entity.capacity, { mayUseRows: false, resultBytesMax: 1 })
    entity.runs(callOf())
    const reply = (isRetry: boolean): Reply =>
      entity.call(callOf({ sequence: 2, isRetry }), () => CHANGE).reply

    expect(reply(false)).toMatchObject({ code: 'TOO_MANY_CALL_IDS', isVolatile: true })
    expect(reply(true).type).toBe('Retry')
    expect(entity.runs(attempt('plain', false, (entity.now += 2 * MINUTE), { sequence: 3 }))).toBe(
      true,
    )
  })
})

const numberedId = (sequence: number, floor: number, session = 0) =>
  formatCallId({ session: String(session).padStart(32, '0'), sequence, floor })

describe('CallHistory with sequence-numbered client calls', () => {
  let requests = 0
  /** Each request comes through another node. */
  const request = (id: string, isRetry = false) =>
    callOf({ caller: `node${++requests}`, isRetry, key: clientKey(id, START, isRetry) })

  it('rejects a repeat of a call that the client has acknowledged with CALL_EXPIRED', () => {
    const entity = new Entity()
    for (let i = 1; i <= 50; i++) expect(entity.runs(request(numberedId(i, i)))).toBe(true)
    entity.failOver()

    expect([entity.store.events, entity.store.rows.size]).toEqual([[], 0])
    expect(entity.store.record.clients?.sessions.map((each) => each[3])).toEqual([[[50, 50, '1']]])
    expect(entity.call(request(numberedId(49, 49)), () => CHANGE).reply).toMatchObject({
      code: 'CALL_EXPIRED',
    })
    expect(
      entity.call(request(numberedId(50, 50), true), () => expect.unreachable()).reply,
    ).toEqual(CHANGE.reply)
    // The raised value of `forgotten` does not apply here.
    expect(entity.runs(request(numberedId(51, 51), true))).toBe(true)
  })

  it('keeps an unacknowledged result until the last call of the same client session has expired', () => {
    const entity = new Entity()
    const later = (id: string) => ({
      ...request(id),
      deadline: START + 3 * MINUTE,
      key: clientKey(id, START + 2 * MINUTE, false),
    })
    entity.runs(request(numberedId(1, 1)))
    entity.now += 2 * MINUTE
    for (const id of [numberedId(2, 1), numberedId(3, 2)]) entity.runs(later(id))
    entity.now += MINUTE
    entity.failOver()

    expect(entity.call(later(numberedId(2, 1)), () => expect.unreachable()).reply).toEqual(
      CHANGE.reply,
    )
  })

  it('stores an individual receipt, not a client session, to deduplicate a call that has a long timeout', () => {
    const entity = new Entity()
    entity.runs(callOf({ key: clientKey(numberedId(1, 1), START + HOUR, false) }))
    entity.flush()
    expect(entity.store.record).toMatchObject({
      clients: undefined,
      forgotten: undefined,
      hasReceipts: true,
    })
  })

  it('runs a call that arrives after a call with a higher sequence number', () => {
    const entity = new Entity()
    expect([2, 1].map((i) => entity.runs(request(numberedId(i, 1))))).toEqual([true, true])
  })

  it.each([
    ['1,000 different clients', (i: number) => numberedId(1, 1, i)],
    ['one client that acknowledges no results', (i: number) => numberedId(i, 1)],
  ])(
    "deduplicates 1,000 calls with less than 8 KiB of client session data in the entity's record (callers: %s)",
    (_, idOf) => {
      const entity = new Entity()
      const ids = Array.from({ length: 1_000 }, (_each, i) => idOf(i + 1))
      for (const id of ids) entity.runs(request(id))
      entity.failOver()

      expect(JSON.stringify(entity.store.record.clients).length).toBeLessThan(8_192)
      expect(ids.filter((id) => entity.runs(request(id, true)))).toEqual([])
    },
  )

  it("raises the record's forgotten over the calls in client sessions, and stores the true time in clients", () => {
    const entity = new Entity()
    const call = request(numberedId(1, 1))
    entity.runs(call)
    entity.flush()

    expect(entity.store.record.forgotten).toBeGreaterThanOrEqual(call.deadline)
    expect(entity.store.record.clients).toMatchObject({ forgotten: undefined })
  })
})

/** One change that its source wants applied once, through any number of requests. */
interface Intent {
  readonly name: string
  readonly kind: Kind
  readonly startedAt: number
  /** A holder repeats it until then. */
  isFinished: boolean
  /** For a series: the sends that are confirmed. */
  confirmed: number
  /** The attempts of a client share one outcome. */
  readonly request: Request
}

interface Request {
  /** The first final reply. */
  outcome?: Reply
  /** The replies of its runs, as `textOf` gives them. */
  readonly runs: string[]
}

interface Message {
  readonly call: Call
  readonly intent: Intent
  readonly request: Request
}

/** Callers, holders and a network that delays, repeats and loses messages. */
class Scenario {
  readonly entity = new Entity()
  readonly seen: Set<string>
  readonly #dice: Dice
  readonly #intents: Intent[] = []
  readonly #messages: Message[] = []
  #count = 0
  /** The calls of the client's current session, by their index in `#intents`. */
  #session: number[] = []

  constructor(dice: Dice, seen: Set<string>) {
    this.#dice = dice
    this.seen = seen
    this.entity.capacity.mayUseRows = dice.oneIn(2)
    if (dice.oneIn(4)) this.entity.capacity.resultBytesMax = 200_000
    this.#begin()
  }

  step(): void {
    const [dice, { entity }] = [this.#dice, this]
    dice.run(
      [20, () => this.#begin()],
      [15, () => this.#request(this.#some(this.#intents), true)],
      [40, () => this.#deliver(this.#some(this.#messages))],
      [20, () => entity.advance()],
      [4, () => entity.reload(dice.oneIn(2))],
      [
        4,
        () =>
          (entity.now += dice.pick([1, 1_000, 1_000, 20_000, 45_000, 6 * MINUTE, 2 * HOUR, DAY])),
      ],
      [3, () => this.#sweep(dice.pick([2, 1_000]))],
      [4, () => this.#finish(this.#some(this.#intents))],
      [1, () => (entity.capacity.mayUseRows = !entity.capacity.mayUseRows)],
    )
  }

  /** Ends all work, and sweeps only when the history asks for it. */
  drain(): void {
    const { entity } = this
    for (const intent of this.#intents) intent.isFinished = true
    entity.now += 2 * MINUTE
    this.#sweep(1_000)
    for (let i = 0; i < 200 && entity.history.earliest < Infinity; i++) {
      entity.now = Math.max(entity.now, entity.history.earliest) + 10 * MINUTE
      this.#sweep(1_000)
      entity.flush()
    }
    entity.flush()
  }

  #some<T>(items: readonly T[]): T {
    return this.#dice.pick(this.#dice.oneIn(4) ? items : items.slice(-6))
  }

  /** Acknowledges the calls up to the first without a reply. */
  #nextNumbered(): string {
    if (this.#dice.oneIn(4)) this.#session = []
    const index = this.#intents.length
    this.#session.push(index)
    const open = this.#session.find((each) => !this.#intents[each]?.request.outcome)!
    return numberedId(index + 1, open + 1, this.#session[0])
  }

  #begin(): void {
    const kind = this.#dice.oneIn(3)
      ? 'numberedClient'
      : this.#dice.pick(Object.keys(KINDS) as Kind[])
    const intent = {
      name: kind === 'numberedClient' ? this.#nextNumbered() : `i${++this.#count}`,
      kind,
      startedAt: this.entity.now,
      isFinished: false,
      confirmed: 0,
      request: { runs: [] },
    }
    this.#intents.push(intent)
    this.#request(intent, false)
    if (kind !== 'numberedClient' || this.#dice.oneIn(4)) return
    this.#deliver(this.#messages.at(-2)!)
    if (!this.#dice.oneIn(4)) this.entity.flush()
  }

  /** A node starts a call. Its first attempt and its retry may each arrive at any later time. */
  #request(intent: Intent, isRepeat: boolean): void {
    const { now } = this.entity
    const { kind, name } = intent
    const isOver = now > intent.startedAt + (REPEATED_FOR_MS[kind] ?? Infinity)
    if (isRepeat && (isOver || intent.isFinished)) return
    const isClient = kind === 'client' || kind === 'numberedClient' || kind === 'idempotentClient'
    const [caller, sequence] = [this.#dice.pick(['a', 'b']), ++this.#count]
    const oldest = this.#messages.find(
      ({ call, request }) => call.caller === caller && call.deadline > now && !request.outcome,
    )
    const keys: Keys = KINDS[kind]
    const floor = oldest?.call.sequence ?? sequence
    let call = callOf({
      caller,
      sequence,
      floor,
      deadline: now + MINUTE,
      ...keys(name, now, isRepeat),
    })
    if (kind === 'numberedSend')
      call = {
        ...call,
        key: { ...(call.key as CallKey), id: `series:${name}.${intent.confirmed + 1}` },
      }
    const request = isClient ? intent.request : { runs: [] }
    for (const isRetry of [isClient && isRepeat, true])
      this.#messages.push({ call: { ...call, isRetry }, intent, request })
  }

  #deliver({ call, intent, request }: Message): void {
    const [dice, { entity }] = [this.#dice, this]
    const isSend = intent.kind === 'send' || intent.kind === 'numberedSend'
    const name = isSend ? (call.key as CallKey).id : intent.name
    const run = (): Run => {
      expect(entity.applied.has(name), `${intent.kind} ${name} runs after it was applied`).toBe(
        false,
      )
      expect(request.outcome, `${intent.kind} ${name} runs after its final reply`).toBeUndefined()
      const text = String(++this.#count)
      if (dice.oneIn(8)) return { reply: { type: 'Retry', reason: text }, hasChanged: false }
      if (dice.oneIn(4)) return { reply: failure(text), hasChanged: false }
      if (!isSend && dice.oneIn(4)) {
        const reply = result(dice.pick([text, LARGE_READ]))
        // An idempotency key keeps its first result, like a change.
        if (intent.kind.startsWith('idempotent')) entity.applied.set(name, reply)
        return { reply, hasChanged: false }
      }
      const reply = isSend ? NOTHING : result(text.padEnd(dice.pick([1, 300, 130_000])))
      entity.applied.set(name, reply)
      return { reply, hasChanged: true }
    }
    const recordRun = (): Run => {
      const outcome = run()
      request.runs.push(textOf(outcome.reply))
      return outcome
    }
    const lookahead = dice.oneIn(2) ? [] : [this.#some(this.#messages).call]
    const { reply } = entity.call(call, recordRun, lookahead)
    const first = entity.applied.get(name)
    if (reply.type === 'Retry' || reply.isVolatile) return
    if (reply.type === 'Failure' && reply.code === 'CALL_EXPIRED') {
      if (reply.message.includes('already had the reply')) this.seen.add('late copy')
      const isAbandoned = request.outcome !== undefined || call.deadline <= entity.now
      return expect(isAbandoned, `${name} expires while its caller waits`).toBe(true)
    }
    if (reply.type === 'Result' ? reply.value === LARGE_READ : isSend) return
    // A request that was refused keeps that outcome, even if another request has applied its key.
    const allowed = request.runs.includes(textOf(first)) ? [] : request.runs
    expect([textOf(first), ...allowed], name).toContain(textOf(reply))
    entity.whenDurable(() => {
      if (request.outcome) this.seen.add(`repeat of ${intent.kind}`)
      expect(textOf(reply), name).toBe(textOf(request.outcome ?? reply))
      request.outcome = reply
      if (isSend) intent.confirmed = Math.max(intent.confirmed, Number(name.split('.')[1] ?? 1))
    })
    if (entity.store.rows.size > 0) this.seen.add('row')
  }

  #finish(intent: Intent): void {
    intent.isFinished = true
    if (intent.kind === 'send') this.entity.release(intent.name)
    if (intent.kind === 'numberedSend') this.entity.release(`series:${intent.name}`)
  }

  #sweep(pageSize: number): void {
    for (const id of this.entity.sweep(pageSize)) {
      this.seen.add('holder asked')
      const name = /i\d+/.exec(id)?.[0]
      if (this.#intents.find((intent) => intent.name === name)?.isFinished) this.entity.release(id)
    }
  }
}

/** The other kinds are repeated until their holder has finished. */
const REPEATED_FOR_MS: Partial<Record<Kind, number>> = {
  plain: -1,
  client: MINUTE,
  numberedClient: MINUTE,
  idempotent: 23 * HOUR,
  idempotentClient: MINUTE,
  nested: 8 * MINUTE,
}
const LARGE_READ = 'r'.repeat(5_000)

function textOf(reply: Reply | undefined): string {
  return reply?.type === 'Result'
    ? `${reply.value.slice(0, 9)} ${reply.value.length}`
    : JSON.stringify(reply ?? null)
}

it(
  "under random faults, CallHistory applies each call's change at most once",
  { tags: 'long' },
  () => {
    const seen = new Set<string>()
    forSeeds(Number(process.env['TROUPE_SEEDS'] ?? 30), (dice) => {
      const scenario = new Scenario(dice, seen)
      for (let i = 0; i < 400; i++) scenario.step()
      scenario.drain()

      const { entity } = scenario
      const { forgotten: _forgotten, ...record } = entity.store.load()
      expect(record).toEqual({ troupe: 1, sessions: [] })
      expect([entity.store.events, [...entity.store.rows.keys()]]).toEqual([[], []])
      // There is room under this limit only if the byte counters are back at zero.
      Object.assign(entity.capacity, { mayUseRows: false, resultBytesMax: 1 })
      expect(entity.runs(attempt('client', false, entity.now))).toBe(true)
    })

    const repeats = Object.keys(KINDS).map((kind) => `repeat of ${kind}`)
    expect(seen).toEqual(new Set([...repeats, 'row', 'holder asked', 'late copy']))
  },
)
