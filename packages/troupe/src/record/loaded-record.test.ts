import type { Write } from '@troupe/persistence'
import { describe, expect, it } from 'vitest'
import { type Definition, entity } from '../api/entity.ts'
import { collectionPath } from './data/layout.ts'
import { Memory } from './memory.ts'
import { type Change, LoadedRecord, type Upgraded } from './loaded-record.ts'
import { callOf, HOUR, MINUTE, START } from './machines.test-support.ts'
import { NOTHING } from './protocol.ts'
import { decodeRecord } from './record.ts'
import { DUE_TAG, FAILING_TAG } from './tags.ts'
import { reminderId } from './work/reminders.ts'

const box = entity('box', {
  state: { color: 'red' },
  version: 3,
  migrate: () => ({ color: 'red' }),
  tags: ({ color }) => [color],
  indexes: { byColor: ({ color }) => [color === 'unindexable' ? NaN : color] },
  methods: {},
}) as Definition

const RED = '{"color":"red"}'
const FENCE = { group: 'box|1', generation: 4 }
/** Not a multiple of the interval at which removals are due. */
const NOW = START + 1

const STORES = {
  'a store with rows': { hasDueIndex: true, mayUseRows: true, fence: FENCE },
  'a store without rows': { hasDueIndex: true, mayUseRows: false, fence: undefined },
  'a store without a due index': { hasDueIndex: false, mayUseRows: false, fence: undefined },
}
type Store = keyof typeof STORES

/** A record at revision 7, with shorthands for its driver. */
function load(stored: Upgraded, store: Store = 'a store with rows', revision = 7) {
  const { fence, ...abilities } = STORES[store]
  const environment = { ...abilities, resultBytesMax: 1e6, memory: new Memory(1e6) }
  const found = { record: stored, events: [], revision, isReload: false }
  const record = new LoadedRecord(environment, box, 'box|a', found, NOW)
  let ids = 0
  const apply = (change: Partial<Change>) => {
    const { state } = { state: record.state, ...change }
    const decoded = () => JSON.parse(state as string)
    return record.apply({ state, decoded, ...change }, () => `id-${++ids}-of-some-length`)
  }
  return { record, apply, write: (now = NOW) => record.nextWrite(2, fence, now) }
}

function work(name: string, dueAt: number, key = '') {
  return { name, key, callId: `${name}-${key}`, at: dueAt, dueAt }
}

function scheduled(name: string, dueAt: number, count = 1) {
  const all = Array.from({ length: count }, (_, i) => work(name, dueAt, `${i}`))
  return new Map(all.map((each) => [reminderId(each), each]))
}

function recordOf({ state }: Write) {
  return decodeRecord(state!, 'box|a')
}

const ROW = { rows: new Map([[collectionPath('items', 'a'), '1']]), bytes: 1, streams: new Map() }
const SEND = { type: 'box', id: 'b', method: 'paint', args: '[]' }
/** A caller that can retry until 30 s after this deadline. */
const session = (deadline: number) => [['caller', 1, deadline, [[1, 'null']]]] as const

describe.each(Object.keys(STORES) as Store[])('LoadedRecord.nextWrite (store: %s)', (store) => {
  const { hasDueIndex, mayUseRows, fence } = STORES[store]
  const TAGS = ['box', 'box|red']

  // What is stored, when its work is due, and when something in it has to be erased.
  it.each<[string, Upgraded, (number | undefined)?, number?]>([
    ['only a state', { state: RED }],
    ['a reminder', { state: RED, reminders: [work('r', START + HOUR)] }, START + HOUR],
    [
      'a send that has failed before a later reminder',
      {
        state: RED,
        reminders: [work('r', START + HOUR)],
        outbox: [{ ...SEND, callId: 's', dueAt: START + MINUTE, failures: 3 }],
      },
      START + MINUTE,
    ],
    [
      'a send that is due, in case the node stops during its attempt',
      { state: RED, outbox: [{ ...SEND, callId: 's', dueAt: 0 }] },
      START + 2_000,
    ],
    [
      'a task',
      {
        state: RED,
        taskRows: {
          aliveAt: START,
          names: { t: { count: 1, dueAts: [START + MINUTE, null, null], nextOrder: 1 } },
        },
      },
      START + MINUTE,
    ],
    ['receipts', { state: RED, receiptRows: START + HOUR }, undefined, START + HOUR + 10 * MINUTE],
    ['hidden rows', { state: RED, data: { erasing: 'd/' } }, undefined, NOW],
    [
      'no state, and a caller that can still retry',
      { sessions: session(START + 2) },
      START + 35_000,
      START + 30_003,
    ],
    ['no state, and receipts', { receiptRows: START + 1 }, START + 65_000, START + MINUTE + 1],
    [
      'no state, and work that has ended a node',
      { suspects: [{ callId: 'r', crashes: 1, notBefore: START }] },
      START + 24 * HOUR + 5_000,
    ],
    ['no state, and hidden rows', { data: { erasing: 'd/' } }, undefined, NOW],
  ])(
    'sets the tags, due time and expiry time of an entity that has %s',
    (what, stored, dueAt, expiresAt) => {
      const write = load(stored, store).write()
      const own = stored.state === undefined ? [] : TAGS
      const tags = /has failed|has ended a node/.test(what) ? [...own, FAILING_TAG] : own

      expect(write).toMatchObject({
        id: 'box|a',
        epoch: 2,
        after: 7,
        fence,
        state: { version: stored.state === undefined ? 1 : 3 },
        tags: dueAt !== undefined && !hasDueIndex ? [...tags, DUE_TAG] : tags,
        dueAt: hasDueIndex ? dueAt : undefined,
        expiresAt: fence && expiresAt,
      })
      expect(write.removes).toBeUndefined()
      expect(recordOf(write).state).toBe(stored.state)
    },
  )

  it('clears the stored record of a deleted entity once no retry can arrive', () => {
    const { record, write } = load({ sessions: session(START) }, store)
    const later = START + 30_001
    expect(write(later - 1).state).not.toBeNull()
    record.written(later - 1)

    expect(write(later)).toEqual({
      id: 'box|a',
      epoch: 2,
      after: 8,
      fence,
      events: [],
      state: null,
      forgetUpTo: 8,
      tags: [],
      ...(mayUseRows && { removes: true }),
    })
    record.written(later)
    expect(write(later).after).toBe(mayUseRows ? 0 : 9)
  })
})

describe('a LoadedRecord write', () => {
  it('advances the revision by the number of events written, or by one if there are no events', () => {
    const { record, write } = load({ state: RED }, 'a store without rows')
    for (let sequence = 1; sequence <= 100; sequence++) {
      const call = callOf({ sequence, key: { id: `key:${sequence}`, until: START + HOUR } })
      record.history.conclude(call, { reply: NOTHING, hasChanged: true }, NOW)
    }
    const { length } = write().events
    expect(length).toBeGreaterThan(1)
    record.written(NOW)
    expect(write().after).toBe(7 + length)
    record.written(NOW)
    expect(write().after).toBe(8 + length)
  })

  it('commits only the changes that were applied before the write began', () => {
    const { record, apply, write } = load({ state: RED })
    apply({ state: '{"color":"green"}', rows: ROW, sends: [SEND] })
    write()
    apply({ state: '{"color":"blue"}' })
    expect(record.committed).toEqual({ state: RED, data: undefined, revision: 7 })
    expect(record.sendAt).toBe(Infinity)

    expect(new Map(record.written(NOW).rows)).toEqual(ROW.rows)
    expect(record.committed).toMatchObject({ state: '{"color":"green"}', revision: 8 })
    expect(record.sendAt).toBe(0)
    expect(recordOf(write()).state).toBe('{"color":"blue"}')
  })

  it('stores the unmigrated state and old version number until the migrated entity first changes', () => {
    const { record, apply, write } = load({
      state: RED,
      unmigrated: { state: '"old"', version: 2 },
    })
    const before = write()
    record.written(NOW)
    expect([recordOf(before).state, before.state?.version]).toEqual(['"old"', 2])
    expect(record.committed.state).toBe(RED)

    apply({ sends: [SEND] })
    const after = write()
    expect([recordOf(after).state, after.state?.version]).toEqual([RED, 3])
  })
})

describe('LoadedRecord.apply', () => {
  it('recomputes the tags and index entries when the state changes', () => {
    const { record, apply, write } = load({ state: RED })
    const { indexes } = write()
    apply({ state: '{"color":"green"}' })

    expect(record.indexEntries).toMatchObject([{ name: 'byColor', parts: ['green'] }])
    expect(write().tags).toEqual(['box', 'box|green'])
    expect(write().indexes).not.toEqual(indexes)
  })

  it('removes rows, reminders and tasks when the entity is deleted, but keeps its pending sends', () => {
    const { record, apply, write } = load({ state: RED, sessions: session(START) })
    const tasks = new Map([['t', scheduled('t', START)]])
    apply({ rows: ROW, reminders: scheduled('r', START), tasks, sends: [SEND] })
    apply({ state: undefined, isDeleted: true })

    expect([record.data?.era, record.reminders.count, record.tasks?.count]).toEqual([
      undefined,
      0,
      0,
    ])
    expect(write()).toMatchObject({ tags: [], indexes: undefined })
    expect(recordOf(write()).outbox).toMatchObject([SEND])
  })

  it('schedules earlier call results for erasure when the entity is deleted, even if the same change sets a new state', () => {
    const { apply, write } = load({ state: RED, sessions: session(START) })
    expect(write().expiresAt).toBeUndefined()
    apply({ state: RED, isDeleted: true })

    expect(write().expiresAt).toBe(START + 30_001)
    expect(write(START + 30_001).expiresAt).toBeUndefined()
  })

  it.each<[string, Partial<Change>, string]>([
    ['an invalid tag', { state: '{"color":"\\n"}' }, 'INVALID_VALUE'],
    ['an invalid index entry', { state: '{"color":"unindexable"}' }, 'INVALID_KEY'],
    ['too many reminders', { reminders: scheduled('more', START, 10_000) }, 'VALUE_TOO_LARGE'],
    [
      'too many task runs',
      { tasks: new Map([['t', scheduled('t', START, 10_001)]]) },
      'VALUE_TOO_LARGE',
    ],
    [
      'too many outgoing messages',
      { sends: Array.from({ length: 10_001 }, () => SEND) },
      'OUTBOX_FULL',
    ],
  ])('throws and applies no part of a change that has %s', (_, fault, code) => {
    const stored = { state: RED, reminders: [work('r', START + HOUR)] }
    const { apply, write } = load(stored)
    const valid = { state: '{"color":"green"}', rows: ROW, sends: [SEND] }

    expect(() => apply({ ...valid, reminders: scheduled('new', START), ...fault })).toThrow(
      expect.objectContaining({ code }),
    )
    expect(write()).toEqual(load(stored).write())
  })
})

describe('LoadedRecord.hasStaleListing', () => {
  it('is true from the load of an existing entity until its first write, unless a reminder is due', () => {
    const { record, write } = load({ state: RED, reminders: [work('r', START + HOUR)] })
    expect(record.hasStaleListing(NOW)).toBe(true)
    expect(record.hasStaleListing(START + HOUR)).toBe(false)
    write()
    expect(record.hasStaleListing(NOW)).toBe(false)
    expect(load({}, 'a store with rows', 0).record.hasStaleListing(NOW)).toBe(false)
  })

  it('becomes true at the expiry time that the last write stored', () => {
    const { record, write } = load({ sessions: session(START) })
    const { expiresAt } = write()
    expect(record.hasStaleListing(expiresAt! - 1)).toBe(false)
    expect(record.hasStaleListing(expiresAt!)).toBe(true)
  })
})
