// Writes the fixtures of a release; see README.md. Arguments: the release's checkout, the output folder.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import {
  copyFileSync,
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
import { faults, runSimulation, writeReplay } from '@troupe/testkit/simulation'
import { postgresPrograms, startPostgres } from '../processes/postgres-server.ts'
import { runAdServer } from './ad-server.ts'
import { contentAfter, type Format, NEXT_STEP, type Place } from './formats.ts'
import { publicApi } from './public-api.ts'
import { withFaults } from './replayed.ts'

const [checkout, output] = process.argv.slice(2).map((path) => resolve(path))
const programs = postgresPrograms()
assert(checkout !== undefined && output !== undefined, 'usage: record.ts CHECKOUT OUTPUT')
assert(programs !== undefined, 'PostgreSQL is not installed')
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
const saveExpected = (name: string, expected: object): void =>
  writeFileSync(join(output, name, 'expected.json'), JSON.stringify(expected))

const record = async (name: string, format: Format, place: Place): Promise<void> => {
  const stored = await contentAfter(format, place, [...Array(NEXT_STEP).keys()])
  const recordedAt = Date.now()
  if (place.url !== undefined) {
    const dump = execFileSync(join(programs, 'pg_dump'), ['--inserts', '--no-owner', place.url])
    // Without psql's backslash commands the dump is plain SQL.
    writeFileSync(join(place.folder, 'dump.sql'), dump.toString().replaceAll(/^(\\|--).*\n/gm, ''))
  }
  save(name, place.folder)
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

writeFileSync(join(output, 'api.txt'), `${publicApi(checkout).join('\n')}\n`)
rmSync(scratch, { recursive: true })
