// Writes the fixtures of a release; see README.md. Arguments: the release's checkout, the output folder.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { gzipSync } from 'node:zlib'
import { encodeState, formatDigest } from '@troupe/crdt'
import { encode } from '@troupe/crdt/wire'
import { MIRROR_PREFIX } from '@troupe/replicator/spi'
import { faults, runSimulation, writeReplay } from '@troupe/testkit/simulation'
import {
  BeaconTokens,
  type ClickTarget,
  describeAd,
} from '../../apps/ad-server/src/serving/routes/beacon-token.ts'
import { addSender } from '../../packages/cluster/src/links/message-context.ts'
import { FEATURES } from '../../packages/cluster/src/links/protocol.ts'
import { encodeHeader } from '../../packages/replicator/src/durable/durable-record.ts'
import { replicatorProtocol } from '../../packages/replicator/src/wire/protocol.ts'
import { replicaIdOf, toClient, toNode } from '../../packages/troupe/src/edge/protocol.ts'
import {
  frameOf,
  LIVE_PATH,
  LIVE_VERSION,
  SERVICE_PATH,
} from '../../packages/troupe/src/client/live-protocol.ts'
import { evictedWritesIn } from '../../packages/troupe/src/store/coordination/records.ts'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { writeBareTotal, writeBooks } from './ad-books.ts'
import { enterCampaigns, runAdServer } from './ad-server.ts'
import { takeDown } from './ad-takedowns.ts'
import { AGE_MESSAGES, HEADER } from './ages.ts'
import { endOfLink, packAttempt } from './attempt-terms.ts'
import { mapWithResets, resetAndWriter } from './counter-resets.ts'
import { crashAgain } from './crashed-task.ts'
import { fillDepot, withRecords } from './depot.ts'
import { evictedRecord } from './evicted-writes.ts'
import { contentAfter, type Format, NEXT_STEP, type Place } from './formats.ts'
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
import { filledMirror } from './mirrors.ts'
import { withFaults } from './replayed.ts'
import { SETUP_CALL, SETUP_FEED } from './setup-feed.ts'
import { fillShop } from './shop.ts'
import { counterWithEstate, ID_MESSAGES } from './spent-ids.ts'
import { STOP_NOTICES } from './stop-notices.ts'
import { fillTill } from './till.ts'
import { USE_REPORT } from './use-reports.ts'

const [checkout, output] = process.argv.slice(2).map((path) => resolve(path))
const programs = postgresPrograms()
assert(checkout !== undefined && output !== undefined, 'usage: record.ts CHECKOUT OUTPUT')
assert(programs !== undefined, 'PostgreSQL is not installed')
assert(!existsSync(output), `${output} exists; the fixtures of a release are never regenerated`)
const scratch = mkdtempSync(join(tmpdir(), 'troupe-record-'))
const newFolder = () => mkdtempSync(join(scratch, 'data-'))

/** Compresses the files of `folder` into the fixture `name`. */
const save = (name: string, folder: string): void => {
  mkdirSync(join(output, name), { recursive: true })
  for (const file of readdirSync(folder).filter((each) => !/(-lock|\.log)$/.test(each))) {
    if (statSync(join(folder, file)).isDirectory()) save(join(name, file), join(folder, file))
    else writeFileSync(join(output, name, `${file}.gz`), gzipSync(readFileSync(join(folder, file))))
  }
}
const saveExpected = (name: string, expected: object): void => {
  mkdirSync(join(output, name), { recursive: true })
  writeFileSync(join(output, name, 'expected.json'), JSON.stringify(expected))
}

const savePlace = (name: string, { folder, url }: Place): void => {
  if (url !== undefined) {
    const dump = execFileSync(join(programs, 'pg_dump'), ['--inserts', '--no-owner', url], {
      maxBuffer: 2 ** 26,
    })
    // Without psql's backslash commands the dump is plain SQL.
    writeFileSync(join(folder, 'dump.sql'), dump.toString().replaceAll(/^(\\|--).*\n/gm, ''))
  }
  save(name, folder)
}

const record = async (name: string, format: Format, place: Place): Promise<void> => {
  const steps = [...Array(NEXT_STEP).keys()]
  // After a restart, the header of the durable keys has the ages of the previous process.
  if (format === 'durable-keys') await contentAfter(format, place, steps.splice(0, 3))
  const stored = await contentAfter(format, place, steps)
  const recordedAt = Date.now()
  savePlace(name, place)
  saveExpected(name, {
    recordedAt,
    stored,
    continued: await contentAfter(format, place, [NEXT_STEP]),
  })
}

for (const format of ['persistence', 'durable-keys', 'queue', 'crdts'] as const) {
  await record(format, format, { folder: newFolder() })
}
for (const format of ['persistence', 'durable-keys'] as const) {
  const server = await startPostgres(programs)
  try {
    await record(`${format}-postgres`, format, { folder: newFolder(), url: server.url })
  } finally {
    await server.stop()
  }
}

const APPS = { app: fillShop, rows: fillDepot, calls: fillTill }
const recordApp = async (app: keyof typeof APPS, place: Place): Promise<void> => {
  const name = place.url === undefined ? app : `${app}-postgres`
  const { expected, stop } = await APPS[app](place)
  savePlace(name, place)
  saveExpected(name, { recordedAt: Date.now(), ...expected })
  await stop()
}
for (const app of ['app', 'rows', 'calls'] as const) {
  await recordApp(app, { folder: newFolder() })
  const server = await startPostgres(programs)
  try {
    await recordApp(app, { folder: newFolder(), url: server.url })
  } finally {
    await server.stop()
  }
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
saveExpected('edge-protocol', {
  toNode: TO_NODE.map((message) => hex(encode(toNode, message))),
  toClient: TO_CLIENT.map((message) => hex(encode(toClient, message))),
  replicaId: replicaIdOf('secret'),
})

saveExpected('live-protocol', {
  constants: [LIVE_VERSION, LIVE_PATH, SERVICE_PATH],
  toNode: Object.values(LIVE_TO_NODE).map(([head, ...values]) => frameOf(head, values)),
  toClient: Object.values(LIVE_TO_CLIENT).map(([head, ...values]) => frameOf(head, values)),
  negotiated: {
    toNode: NEGOTIATED_TO_NODE.map((head) => frameOf(head)),
    toClient: NEGOTIATED_TO_CLIENT.map(([head, ...values]) => frameOf(head, values)),
  },
})

saveExpected('links', { features: FEATURES, sender: hex(addSender(undefined, SENDER)!) })

const replicatorCodec = replicatorProtocol.codec(undefined as never)
saveExpected('replica-ages', {
  frames: AGE_MESSAGES.map((message) => hex(encode(replicatorCodec, message))),
  header: hex(encodeHeader(HEADER)),
})

const counter = counterWithEstate()
saveExpected('spent-ids', {
  frames: ID_MESSAGES.map((message) => hex(encode(replicatorCodec, message))),
  counter: hex(encodeState(counter)),
  digest: formatDigest(counter.digest),
})

saveExpected('attempt-terms', { message: hex(packAttempt()) })

saveExpected('stop-notices', { messages: hex(endOfLink().codec.pack(STOP_NOTICES)) })

saveExpected('setup-feed', {
  message: hex(endOfLink().codec.pack(SETUP_FEED)),
  call: hex(endOfLink().codec.pack(SETUP_CALL)),
})

saveExpected('use-reports', { frame: hex(encode(replicatorCodec, USE_REPORT)) })

const counterMap = mapWithResets()
saveExpected('counter-resets', {
  map: hex(encodeState(counterMap)),
  digest: formatDigest(counterMap.digest),
  counters: resetAndWriter().map((each) => hex(encodeState(each))),
})

const mirror = filledMirror()
saveExpected('mirrors', {
  constants: [MIRROR_PREFIX, mirror.typeName],
  state: hex(encodeState(mirror)),
  digest: formatDigest(mirror.digest),
})

const evicted = { folder: newFolder() }
assert(
  await withRecords(evicted, (records) => evictedWritesIn(() => records).swap(0, evictedRecord())),
)
savePlace('evicted-writes', evicted)
saveExpected('evicted-writes', { record: evictedRecord() })

saveExpected('crashed-task', crashAgain(crashAgain(crashAgain())))

const tokensFor = (target: ClickTarget): object => {
  const ad = describeAd(target)
  const tokens = new BeaconTokens(BEACON.secret).sign(BEACON.responseId, ad.digest, BEACON.issuedAt)
  return { impression: tokens.impression + ad.digest, click: tokens.click + ad.payload }
}
saveExpected('beacon-tokens', {
  ...tokensFor(BEACON.target),
  withSite: tokensFor(TARGET_WITH_SITE),
})
saveExpected('ad-books', { ...(await writeBooks()), upgraded: await writeBareTotal() })

const { story, error } = await runSimulation(3, {}, withFaults(faults.kinds))
assert.ifError(error)
const replay = {
  simulation: 'faults',
  seed: 3,
  failure: 'none',
  story: { ...story, workloads: { letters: [0, 2] } },
}
const replayFolder = newFolder()
copyFileSync(writeReplay(replay, newFolder()), join(replayFolder, 'replay.json'))
save('replay', replayFolder)
saveExpected('replay', { kinds: faults.kinds })

const adFolder = newFolder()
const report = await runAdServer(checkout, adFolder, '--for 8s --rate 50')
save('ad-server', adFolder)
saveExpected('ad-server', report)

const adminFolder = newFolder()
const entered = await enterCampaigns(checkout, adminFolder)
save('ad-admin', adminFolder)
saveExpected('ad-admin', entered)

const takedownFolder = newFolder()
saveExpected('ad-takedowns', await takeDown(checkout, takedownFolder))
save('ad-takedowns', takedownFolder)

rmSync(scratch, { recursive: true })
