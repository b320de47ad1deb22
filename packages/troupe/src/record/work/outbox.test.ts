import type { RowChange } from '@troupe/persistence'
import { expect, it } from 'vitest'
import { FakeStore, forSeeds, START } from '../machines.test-support.ts'
import { numberOf, seriesOf } from '../protocol.ts'
import { encodeRecord, type EntityRecord, rowsOf } from '../record.ts'
import { type Batch, INLINE_SENDS_MAX, Outbox, type Release } from './outbox.ts'

/** Drives an outbox in the order in which an entity does. The argument of each send is a serial number. */
class Sender {
  readonly store = new FakeStore()
  outbox = new Outbox({}, START)
  now = START
  mayUseRows = true
  inFlight: (EntityRecord & { rows: RowChange[] }) | undefined
  #serial = 0
  #ids = 0

  add(id: string, count: number, isSetup = false): void {
    const sends = Array.from({ length: count }, () => ({
      type: 't',
      id,
      method: 'm',
      args: String(++this.#serial),
    }))
    const newId = (): string => `id${++this.#ids}`
    this.outbox.add(sends, { entity: 'e', mayUseRows: this.mayUseRows, isSetup, newId })
  }

  write(): EntityRecord & { rows: RowChange[] } {
    const rows: RowChange[] = []
    return (this.inFlight ??= { ...this.outbox.write(this.mayUseRows, this.now, rows), rows })
  }

  commit(): Release[] {
    this.store.apply(this.write())
    this.inFlight = undefined
    return this.outbox.written(this.now)
  }

  start(): Batch[] {
    const range = this.outbox.unreadRows
    if (range && this.outbox.dueAt <= this.now) this.outbox.read(this.store.range(range), this.now)
    return this.outbox.start(this.now)
  }

  reload(): void {
    this.inFlight = undefined
    this.outbox = new Outbox(this.store.load(), this.now)
  }

  /** What a new owner would send. */
  stored(): Outbox {
    const outbox = new Outbox(this.store.load(), this.now)
    outbox.read(this.store.range(rowsOf('s')), this.now)
    return outbox
  }
}

const FAILED = { reason: 'no', jitter: 0 }

it('under random faults, a deduplicating target applies each stored Outbox message once and in order', () => {
  forSeeds(8, (dice) => {
    const sender = new Sender()
    const targets = new Map(['a', 'b', 'c'].map((id) => [id, [] as number[]]))
    const [receipts, released, durable] = [
      new Map<string, number>(),
      new Set<string>(),
      new Set<number>(),
    ]
    let batches: Batch[] = []
    const commit = (): void => {
      const releases = sender.commit()
      const stored = sender.stored()
      for (const { args } of stored.all()) durable.add(Number(args))
      for (const key of releases.flatMap(({ keys }) => keys)) released.add(key)
      expect(stored.ids().filter((id) => released.has(id))).toEqual([])
      expect(stored.count).toBe(stored.all().length)
      expect(sender.store.record.sendRows?.dueAt).not.toBe(Infinity)
    }
    const start = (): void => {
      batches.push(...sender.start())
      expect(new Set(batches.map(({ id }) => id)).size).toBe(batches.length)
      expect(
        batches.every(({ sends }) => sends.every(({ args }) => durable.has(Number(args)))),
      ).toBe(true)
    }
    const finish = (isFaulty: boolean): void => {
      const [batch] = batches.splice(dice.below(batches.length || 1), 1)
      if (batch === undefined) return
      const { sends } = batch
      const applied = isFaulty ? dice.below(sends.length + 1) : sends.length
      expect(new Set(sends.map(({ callId }) => seriesOf(callId))).size).toBe(1)
      for (const { callId, args } of sends.slice(0, applied)) {
        const series = seriesOf(callId)
        const number = series === undefined ? 1 : numberOf(callId)
        if (number <= (receipts.get(series ?? callId) ?? 0)) continue
        receipts.set(series ?? callId, number)
        targets.get(batch.id)?.push(Number(args))
      }
      const fails = applied < sends.length && dice.oneIn(2)
      sender.outbox.finished(
        batch,
        fails && dice.oneIn(2) ? 0 : applied,
        fails ? FAILED : undefined,
        sender.now,
      )
    }
    const reload = (): void => {
      if (sender.inFlight && dice.oneIn(2)) commit()
      sender.reload()
      batches = []
    }
    for (let i = 0; i < 150; i++) {
      dice.run(
        [
          12,
          () => sender.add(dice.pick([...targets.keys()]), dice.pick([1, 1, 2, 40]), dice.oneIn(9)),
        ],
        [10, () => sender.write()],
        [15, commit],
        [20, start],
        [30, () => finish(dice.oneIn(3))],
        [4, reload],
        [5, () => (sender.now += 3_000)],
        [2, () => (sender.mayUseRows = !sender.mayUseRows)],
      )
    }
    for (let i = 0; i < 200 && (sender.outbox.count > 0 || sender.inFlight); i++) {
      sender.now += 300_000
      commit()
      start()
      while (batches.length > 0) finish(false)
    }
    commit()

    for (const serials of targets.values())
      expect(serials).toEqual(serials.toSorted((a, b) => a - b))
    expect([...targets.values()].flat().sort((a, b) => a - b)).toEqual(
      [...durable].sort((a, b) => a - b),
    )
    expect([sender.store.load(), sender.store.rows.size]).toEqual([{ troupe: 1 }, 0])
    expect(sender.outbox.wakeAt(sender.now)).toBe(Infinity)
  })
})

it("Outbox stores a few messages inside the entity's record, without sequence numbers", () => {
  const sender = new Sender()
  sender.add('a', 2)
  sender.commit()
  sender.outbox.finished(sender.start()[0] as Batch, 0, FAILED, START)
  sender.commit()
  const send = { type: 't', id: 'a', method: 'm' }

  expect(JSON.parse(Buffer.from(encodeRecord(sender.store.record, 1).bytes).toString())).toEqual({
    troupe: 1,
    outbox: [
      {
        ...send,
        callId: 'id1',
        args: '1',
        dueAt: START + 1_000,
        failures: 1,
        lastError: 'no',
        since: 1_700_000_000_000,
      },
      { ...send, callId: 'id2', args: '2', dueAt: 0 },
    ],
  })
  sender.mayUseRows = false
  sender.add('a', 200)
  const { outbox = [], rows } = sender.write()
  expect([outbox.length, rows, outbox.filter(({ callId }) => seriesOf(callId))]).toEqual([
    202,
    [],
    [],
  ])
})

it('Outbox retries a failed message after a backoff, without delaying messages to other targets', () => {
  const sender = new Sender()
  sender.add('a', 3)
  sender.commit()
  sender.outbox.finished(sender.start()[0] as Batch, 1, FAILED, START)
  sender.add('b', 1)
  sender.commit()
  sender.reload()

  expect(sender.start()).toMatchObject([{ id: 'b', isInherited: true }])
  sender.now += 1_000
  expect(sender.start()).toMatchObject([{ id: 'a', sends: [{ args: '2' }] }])
})

it("Outbox releases the deduplication key of a delivered backlog only after the backlog's removal is stored", () => {
  const sender = new Sender()
  sender.add('a', INLINE_SENDS_MAX + 1)
  sender.commit()
  const [batch] = sender.start() as [Batch]
  expect(batch.sends.map(({ callId }) => callId)).toEqual(
    batch.sends.map((_, i) => `series:id1.${i + 1}`),
  )
  sender.write()
  sender.outbox.finished(batch, INLINE_SENDS_MAX + 1, undefined, START)

  expect(sender.commit()).toEqual([])
  expect(sender.commit()).toEqual([{ type: 't', id: 'a', keys: ['series:id1'] }])
})

it('Outbox.ids still lists a delivered message until a later write has stored its removal', () => {
  const sender = new Sender()
  sender.add('a', 1)
  sender.add('slow', 10)
  sender.commit()
  sender.outbox.finished(sender.start()[0] as Batch, 1, undefined, START)

  expect(sender.outbox.needsWrite).toBe(false)
  expect(sender.outbox.ids()).toContain('id1')
  sender.commit()
  expect(sender.outbox.ids()).not.toContain('id1')
})

it('Outbox appends to a backlog of 9,999 stored messages without rewriting the backlog', () => {
  const sender = new Sender()
  sender.add('a', 9_999)
  sender.commit()
  sender.reload()
  sender.add('a', 1)

  expect(JSON.stringify(sender.write()).length).toBeLessThan(1_000)
  expect(() => sender.add('b', 1)).toThrow(expect.objectContaining({ code: 'OUTBOX_FULL' }))
  expect(() => sender.add('b', 1)).toThrow('retry later')
  sender.commit()
  const [batch] = sender.start() as [Batch]
  expect(batch.sends[0].args).toBe('1')
  expect(batch.sends.length).toBeGreaterThan(1_000)
  expect(batch.sends.length).toBeLessThan(4_000)
  sender.outbox.finished(batch, 1, undefined, START)
  expect(sender.write().rows).toHaveLength(1)
})

it('Outbox has at most 128 batches in flight', () => {
  const sender = new Sender()
  for (let i = 0; i <= 128; i++) sender.add(`t${i}`, 2)
  sender.commit()
  const batches = sender.start()
  sender.outbox.finished(batches[0] as Batch, 1, undefined, START)

  expect(batches).toHaveLength(128)
  expect(sender.start()).toMatchObject([{ id: 't128' }])
  expect(sender.outbox.wakeAt(START)).toBe(START + 1_000)
})
