import { describe, expect, it } from 'vitest'
import { Chance } from './lossy-town.test-support.ts'
import { encodeRecord, type LogRecord, QueueState, readLog, type StoredEntry } from './queue-log.ts'

function entry(seqNr: number, content: number): StoredEntry {
  const chunk = seqNr % 3 === 0 ? { index: seqNr % 7, isLast: seqNr % 2 === 0 } : undefined
  return { seqNr, chunk, bytes: new Uint8Array(content).fill(seqNr) }
}

/** Records as a queue writes them: numbers rise, and what is confirmed was sent. */
function story(chance: Chance): LogRecord[] {
  const state = new QueueState()
  return Array.from({ length: 1 + chance.below(12) }, (_record, n) => {
    if (n > 0 && chance.isTrue(0.1)) return state.snapshot()
    const sent = Array.from({ length: chance.below(3) }, (_, i) =>
      entry(state.currentSeqNr + 1 + i, chance.below(40)),
    )
    const confirmed = [...state.unconfirmed.keys()].filter(() => chance.isTrue(0.4))
    const currentSeqNr = state.currentSeqNr + sent.length
    const record = { isSnapshot: false, currentSeqNr, sent, confirmed }
    state.apply(record)
    return record
  })
}

function contentOf({ currentSeqNr, unconfirmed }: QueueState): unknown {
  return { currentSeqNr, unconfirmed: [...unconfirmed.values()] }
}

function concat(parts: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(parts.flatMap((part) => [...part]))
}

describe('the log of a durable queue', () => {
  it('restores all complete records, wherever the log is truncated', { timeout: 60_000 }, () => {
    for (let seed = 1; seed <= 200; seed++) {
      const records = story(new Chance(seed))
      const encoded = records.map(encodeRecord)
      const log = concat(encoded)
      const cut = new Chance(seed).below(log.length + 1)

      for (const length of [log.length, cut]) {
        const { state, tornBytes } = readLog(log.subarray(0, length), 'f')

        const expected = new QueueState()
        let end = 0
        for (const [i, bytes] of encoded.entries()) {
          if (end + bytes.length > length) break
          end += bytes.length
          expected.apply(records[i] as LogRecord)
        }
        expect(contentOf(state), `seed ${seed}`).toEqual(contentOf(expected))
        expect(tornBytes).toBe(length - end)
      }
    }
  })

  it('is rejected if any byte is corrupt, even in the last record', () => {
    const records = [1, 2, 3].map((n) => ({
      isSnapshot: false,
      currentSeqNr: n,
      sent: [entry(n, 5)],
      confirmed: [],
    }))
    const encoded = records.map(encodeRecord)
    const log = concat(encoded)

    for (let at = 0; at < log.length; at++) {
      const damaged = log.slice()
      damaged[at] = (damaged[at] ?? 0) ^ 0xff
      expect(() => readLog(damaged, 'f'), `byte ${at}`).toThrow('f is damaged')
    }
  })

  const large = (isSnapshot: boolean, n: number) =>
    encodeRecord({ isSnapshot, currentSeqNr: n, sent: [entry(n, 2_000)], confirmed: [] })

  it('is rejected if its snapshot record is truncated, its format is newer, or the file is not a queue log', () => {
    expect(() => readLog(large(true, 1).subarray(0, 900), 'f')).toThrow('damaged at byte 0')
    expect(() => readLog(large(false, 1).with(3, 0x32), 'f')).toThrow('f has format TPQ2')
    expect(() => readLog(Buffer.from('notes'), 'f')).toThrow('damaged at byte 0')
  })

  it('drops a last record whose disk sectors were left unwritten by a power failure', () => {
    const first = large(true, 1)
    for (const [from, to] of [[first.length], [first.length, 2_560], [2_560, 3_072], [3_072]]) {
      const log = concat([first, large(false, 2)]).fill(0, from, to)
      expect(readLog(log, 'f')).toMatchObject({
        state: { currentSeqNr: 1 },
        tornBytes: first.length,
      })
    }
  })

  it('tracks in liveBytes the size that its entries would have in a snapshot', () => {
    const state = new QueueState()
    state.apply({
      isSnapshot: false,
      currentSeqNr: 4,
      sent: [entry(3, 10), entry(4, 20)],
      confirmed: [],
    })
    state.apply({ isSnapshot: false, currentSeqNr: 4, sent: [entry(4, 30)], confirmed: [3] })

    const rest = encodeRecord({ isSnapshot: true, currentSeqNr: 4, sent: [], confirmed: [] }).length
    expect(state.liveBytes + rest).toBe(encodeRecord(state.snapshot()).length)
  })
})
