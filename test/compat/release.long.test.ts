import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { encodeState, formatDigest, mergeState } from '@troupe/crdt'
import { LayoutReader } from '@troupe/crdt/spi'
import { type Codec, decode, encode } from '@troupe/crdt/wire'
import { MIRROR_PREFIX } from '@troupe/replicator/spi'
import { readReplay, runSimulation } from '@troupe/testkit/simulation'
import { describe, expect, it } from 'vitest'
import { BeaconTokens } from '../../apps/ad-server/src/serving/routes/beacon-token.ts'
import { SpendJournal } from '../../apps/ad-server/src/shared/spend-journal.ts'
import { Ledger } from '../../apps/ad-server/src/shared/ledger.ts'
import { decodeContext, extractSender } from '../../packages/cluster/src/links/message-context.ts'
import { FEATURES } from '../../packages/cluster/src/links/protocol.ts'
import { decodeHeader } from '../../packages/replicator/src/durable/durable-record.ts'
import {
  decodeChanges,
  decodeEvictedRecord,
} from '../../packages/replicator/src/wire/evicted-record.ts'
import { decodeFact } from '../../packages/replicator/src/wire/facts.ts'
import { replicatorProtocol } from '../../packages/replicator/src/wire/protocol.ts'
import { keepsCrashing } from '../../packages/troupe/src/record/work/stored-task.ts'
import { replicaIdOf, toClient, toNode } from '../../packages/troupe/src/edge/protocol.ts'
import { evictedWritesIn } from '../../packages/troupe/src/store/coordination/records.ts'
import { parseRequest } from '../../packages/troupe/src/server/live/parse-request.ts'
import {
  frameOf,
  LIVE_PATH,
  LIVE_VERSION,
  SERVICE_PATH,
} from '../../packages/troupe/src/client/live-protocol.ts'
import {
  CHARGES,
  HEALTHY,
  JOURNAL,
  LATEST_MICROS,
  LEASE_ID,
  PARTITIONED,
  SPEND,
  startBooks,
  TOTALS,
} from './ad-books.ts'
import { AGE_MESSAGES, HEADER } from './ages.ts'
import { endOfLink, packAttempt, TERMS, unpackAttempt } from './attempt-terms.ts'
import { crashAgain } from './crashed-task.ts'
import { order } from './crdt-samples.ts'
import { withRecords } from './depot.ts'
import { DELETION, EVICTED_NODES, evictedRecord, OFFER, registerOf } from './evicted-writes.ts'
import { expectCompatible, unpack } from './fixture.ts'
import {
  BEACON,
  LIVE_TO_CLIENT,
  LIVE_TO_NODE,
  NEGOTIATED_TO_CLIENT,
  NEGOTIATED_TO_NODE,
  SENDER,
  TARGET_WITH_SITE,
  TO_CLIENT,
  TO_NODE,
} from './messages.ts'
import { filledMirror, mirrorOf, REMOVED_AT, VERSION } from './mirrors.ts'
import { withFaults } from './replayed.ts'
import { setsOf } from './sets.ts'
import { SETUP_CALL, SETUP_FEED } from './setup-feed.ts'
import { counterOf, ID_FACTS, ID_MESSAGES } from './spent-ids.ts'
import { STOP_NOTICES } from './stop-notices.ts'
import { REPORTED_AT, REPORTED_FACTS, USE_REPORT } from './use-reports.ts'

describe.each(['queue', 'crdts'] as const)('recorded files in the %s format', (format) => {
  it.each(setsOf(format))(
    'can be read completely and accept further writes (written by release %s)',
    (release) => expectCompatible(format, unpack(release, format)),
  )
})

it.each(setsOf('replay'))(
  'a simulation replay file written by release %s still runs with the same faults',
  async (release) => {
    const { folder, expected } = unpack(release, 'replay')
    const file = join(folder, 'replay.json')
    const { seed, story } = readReplay(file)
    const result = await runSimulation(seed, {}, withFaults(expected.kinds), false, story)
    expect(result.error).toBeUndefined()
    expect(result.operations).toEqual({ letters: ['a', 'c'] })
    expect(result.story.plans).toEqual(JSON.parse(readFileSync(file, 'utf8')).story.plans)
  },
)

function expectFrames<T>(codec: Codec<T>, messages: readonly T[], frames: string[]): void {
  expect(frames.map((hex) => decode(codec, new Uint8Array(Buffer.from(hex, 'hex'))))).toEqual(
    messages,
  )
  expect(messages.map((message) => Buffer.from(encode(codec, message)).toString('hex'))).toEqual(
    frames,
  )
}

it.each(setsOf('edge-protocol'))(
  'the edge protocol encodes and decodes the same frames as release %s, in both directions',
  (release) => {
    const { expected } = unpack(release, 'edge-protocol')
    expectFrames(toNode, TO_NODE, expected.toNode)
    expectFrames(toClient, TO_CLIENT, expected.toClient)
    expect(replicaIdOf('secret')).toBe(expected.replicaId)
  },
)

it.each(setsOf('beacon-tokens'))(
  'beacon tokens signed by release %s are still accepted',
  (release) => expectAccepted(unpack(release, 'beacon-tokens').expected, BEACON.target),
)

function expectAccepted(signed: { impression: string; click: string }, target: object): void {
  const tokens = new BeaconTokens(BEACON.secret)
  const beacon = { requestId: `${BEACON.responseId}.0`, isExpired: false }
  expect(tokens.verify('impression', signed.impression, BEACON.issuedAt)).toEqual(beacon)
  expect(tokens.verify('click', signed.click, BEACON.issuedAt)).toEqual({ ...beacon, target })
}

it.each(setsOf('live-protocol'))(
  'the live protocol uses the same paths and frames as release %s, in both directions',
  (release) => {
    const {
      constants,
      toNode: requests,
      toClient: replies,
    } = unpack(release, 'live-protocol').expected
    expect([LIVE_VERSION, LIVE_PATH, SERVICE_PATH]).toEqual(constants)
    expect(requests.map(parseRequest)).toEqual(
      Object.values(LIVE_TO_NODE).map(([head, value = '']) => ({ head, value })),
    )
    expect(
      [LIVE_TO_NODE, LIVE_TO_CLIENT].map((messages) =>
        Object.values(messages).map(([head, ...values]) => frameOf(head, values)),
      ),
    ).toEqual([requests, replies])
  },
)

it.each(setsOf('beacon-tokens', { since: '0.3.0' }))(
  'beacon tokens that include a site and were signed by release %s are still accepted',
  (release) => expectAccepted(unpack(release, 'beacon-tokens').expected.withSite, TARGET_WITH_SITE),
)

it.each(setsOf('ad-books'))(
  'spend that release %s wrote to the spend journal can still be read, itemized by creative and site',
  async (release) => {
    await using t = await startBooks()
    const { data } = t.nodes[0]
    const { journal } = unpack(release, 'ad-books').expected
    await t.run(
      data.update(JOURNAL, (map) => {
        for (const [key, entry] of journal) map.put(key, entry)
      }),
    )
    expect(new SpendJournal(data, PARTITIONED).spendOf(LEASE_ID, 0)).toEqual(SPEND)
  },
)

it.each(setsOf('ad-books'))(
  'a spend ledger stored by release %s is counted in the report once, even if its batches are sent twice',
  async (release) => {
    await using t = await startBooks()
    const report = t.client.report('tea')
    const source = { advertiserId: 'acme', incarnation: 'first', name: 'Tea' }
    const ledger = new Ledger(unpack(release, 'ad-books').expected.ledger)
    for (let batch; (batch = ledger.state(6).batch); ledger.confirmed(batch.number)) {
      await report.add(source, batch)
      await report.add(source, batch)
    }
    expect((await report.read(0, 99_999)).lines).toEqual(
      CHARGES.map((line) => ({ ...line, advertiserId: 'acme' })),
    )
  },
)

it.each(setsOf('live-protocol', { since: '0.4.0' }))(
  "the live protocol's frames for negotiated features are the same as in release %s",
  (release) => {
    const { negotiated } = unpack(release, 'live-protocol').expected
    expect(negotiated.toNode.map(parseRequest)).toEqual(
      NEGOTIATED_TO_NODE.map((head) => ({ head, value: '' })),
    )
    expect({
      toNode: NEGOTIATED_TO_NODE.map((head) => frameOf(head)),
      toClient: NEGOTIATED_TO_CLIENT.map(([head, ...values]) => frameOf(head, values)),
    }).toEqual(negotiated)
  },
)

it.each(setsOf('links'))(
  "the link feature bits and a message's sender context are decoded as release %s encoded them",
  (release) => {
    const { features, sender } = unpack(release, 'links').expected
    expect(FEATURES).toMatchObject(features)
    expect(extractSender(decodeContext(Buffer.from(sender, 'hex')))).toMatchObject({
      sender: SENDER,
    })
  },
)

it.each(setsOf('attempt-terms'))(
  'the metadata of a request attempt is encoded and decoded as in release %s',
  (release) => {
    const bytes = Buffer.from(unpack(release, 'attempt-terms').expected.message, 'hex')
    expect(unpackAttempt(bytes)).toEqual(['Bid', '/temp/q1', TERMS])
    expect(Buffer.from(packAttempt())).toEqual(bytes)
  },
)

it.each(setsOf('stop-notices'))(
  "a stopping node's fields and the notices of failed asks are encoded and decoded as in release %s",
  (release) => {
    const bytes = Buffer.from(unpack(release, 'stop-notices').expected.messages, 'hex')
    expect(endOfLink().codec.unpack(bytes)).toStrictEqual(STOP_NOTICES)
    expect(Buffer.from(endOfLink().codec.pack(STOP_NOTICES))).toEqual(bytes)
  },
)

it.each(setsOf('setup-feed'))(
  'the feed request of a node in setup is encoded and decoded as in release %s',
  (release) => {
    const bytes = Buffer.from(unpack(release, 'setup-feed').expected.message, 'hex')
    expect(endOfLink().codec.unpack(bytes)).toStrictEqual(SETUP_FEED)
    expect(Buffer.from(endOfLink().codec.pack(SETUP_FEED))).toEqual(bytes)
  },
)

it.each(setsOf('setup-feed', { since: '0.13.0' }))(
  "the call of an actor's setup is encoded and decoded as in release %s",
  (release) => {
    const bytes = Buffer.from(unpack(release, 'setup-feed').expected.call, 'hex')
    expect(endOfLink().codec.unpack(bytes)).toStrictEqual(SETUP_CALL)
    expect(Buffer.from(endOfLink().codec.pack(SETUP_CALL))).toEqual(bytes)
  },
)

/** Starts a node that has the recorded entries of both journal keys. */
async function startWithJournal({
  journal,
  totals,
}: Record<'journal' | 'totals', [string, number | string][]>) {
  const t = await startBooks()
  for (const [mapKey, entries] of [
    [JOURNAL, journal],
    [TOTALS, totals],
  ] as const)
    await t.run(
      t.nodes[0].data.update(mapKey, (map) => {
        for (const [key, entry] of entries) map.put(key, entry)
      }),
    )
  return t
}

it.each(setsOf('ad-books', { since: '0.4.0' }))(
  "SpendJournal uses a lease's latest total, written by release %s, only if the lease's node has left the cluster",
  async (release) => {
    await using t = await startWithJournal(unpack(release, 'ad-books').expected)
    const reader = new SpendJournal(t.nodes[0].data, PARTITIONED)
    expect(reader.spendOf(LEASE_ID, 0)).toEqual(SPEND)
    expect(reader.spendOf(LEASE_ID, 0, true)).toEqual({ ...SPEND, spentMicros: LATEST_MICROS })
  },
)

it.each(setsOf('ad-books', { since: '0.7.0' }))(
  'SpendJournal reads a journal from release %s that holds only lease totals',
  async (release) => {
    await using t = await startWithJournal(unpack(release, 'ad-books').expected.upgraded)
    const reader = new SpendJournal(t.nodes[0].data, HEALTHY)
    expect(t.nodes[0].data.read(TOTALS)?.has(`node|${HEALTHY.self.uid}`)).toBe(true)
    expect(reader.spendOf(LEASE_ID, 0)).toBeUndefined()
    expect(reader.spendOf(LEASE_ID, 0, true)).toEqual({ spentMicros: SPEND.spentMicros, lines: [] })
  },
)

describe.each(setsOf('spent-ids'))(
  'replica id pruning, with data recorded by release %s',
  (release) => {
    it("the replicator's pruning messages are encoded and decoded as in that release", () => {
      const { frames } = unpack(release, 'spent-ids').expected
      const codec = replicatorProtocol.codec(undefined as never)
      expectFrames(codec, ID_MESSAGES, frames)
      const first = decode(codec, Buffer.from(frames[0], 'hex'))
      expect(first.type === 'Ages' && first.ages.map((age) => decodeFact(age, 5))).toEqual(ID_FACTS)
    })

    it("pruning a node's replica id from a stored counter also prunes that node's secondary replica id", () => {
      const { expected } = unpack(release, 'spent-ids')
      const state = Buffer.from(expected.counter, 'hex')
      expect(state.toString()).toContain('leader+estate')
      const counter = counterOf('next')
      mergeState(counter, state)
      expect([counter.value, formatDigest(counter.digest)]).toEqual([55, expected.digest])
      counter.prune('leader', 'next')
      expect([counter.value, counter.activeReplicas()]).toEqual([55, ['next']])
    })
  },
)

it.each(setsOf('replica-ages'))(
  'the replicator decodes the replica-age messages and the stored record header of release %s unchanged',
  (release) => {
    const { frames, header } = unpack(release, 'replica-ages').expected
    expectFrames(replicatorProtocol.codec(undefined as never), AGE_MESSAGES, frames)
    expect(decodeHeader(Buffer.from(header, 'hex'))).toEqual(HEADER)
  },
)

it.each(setsOf('crashed-task'))(
  "a task's count of three consecutive crashes, as stored by release %s, rises to four when the task crashes again",
  (release) => {
    const task = unpack(release, 'crashed-task').expected
    expect(keepsCrashing(task)).toBe(true)
    expect(crashAgain(task)).toMatchObject({ streak: 4, suspicion: 1 })
  },
)

it.each(setsOf('use-reports'))(
  'the facts of a use, a crash and an eviction are encoded and decoded as in release %s',
  (release) => {
    const { frame } = unpack(release, 'use-reports').expected
    const codec = replicatorProtocol.codec(undefined as never)
    expectFrames(codec, [USE_REPORT], [frame])
    const report = decode(codec, Uint8Array.fromHex(frame))
    expect(
      report.type === 'Ages' && report.ages.map((age) => decodeFact(age, REPORTED_AT)),
    ).toEqual(REPORTED_FACTS)
  },
)

it.each(setsOf('mirrors'))(
  "a mirror's values, versions and removals are encoded and decoded as in release %s",
  (release) => {
    const { constants, state, digest } = unpack(release, 'mirrors').expected
    const mirror = mirrorOf('new')
    mergeState(mirror, Uint8Array.fromHex(state))
    expect([MIRROR_PREFIX, mirror.typeName]).toEqual(constants)
    expect(mirror.toJSON()).toEqual({ zoë: order(1), replaced: 'second' })
    for (const id of ['zoë', 'replaced', 'removed']) expect(mirror.versionOf(id)).toEqual(VERSION)
    expect(formatDigest(mirror.digest)).toBe(digest)
    expect([REMOVED_AT, REMOVED_AT + 1].map((at) => mirror.forgetTombstones(at))).toEqual([0, 1])
    expect(encodeState(filledMirror()).toHex()).toBe(state)
  },
)

it.each(setsOf('evicted-writes'))(
  'the writes that an evicted node of release %s left in the store are found, decoded and merged',
  async (release) => {
    const { folder, expected } = unpack(release, 'evicted-writes')
    const stored = await withRecords({ folder }, (records) => evictedWritesIn(() => records).read())
    const pages = decodeEvictedRecord(stored?.value)
    expect(pages.map(({ node }) => node)).toEqual(EVICTED_NODES)
    const changes = pages.flatMap((page) => decodeChanges(page.changes))
    expect(changes).toMatchObject([
      { name: 'offre/é', mayCreate: true, valueType: 'LWWRegister' },
      { name: 'views', mayCreate: false, valueType: 'GCounter' },
      DELETION,
    ])

    const [offer, views] = changes.filter((change) => change.type === 'Delta')
    const [register, counter] = [registerOf('new'), counterOf('new')]
    register.merge(new LayoutReader(offer!.state, offer!.layout))
    counter.merge(new LayoutReader(views!.state, views!.layout))
    expect(Object.entries(register.value ?? {})).toStrictEqual(Object.entries(OFFER))
    expect(counter.value).toBe(2 ** 35)
    expect(evictedRecord()).toBe(expected.record)
  },
)
