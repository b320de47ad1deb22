import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { testApp } from 'troupe/test'
import { expect, it, onTestFinished } from 'vitest'
import { historyText, parseHistory } from '../../packages/troupe/src/shape/history.ts'
import { Release } from '../../packages/troupe/src/shape/release.ts'
import { troupe } from '../processes/support/troupe-command.ts'
import { FIXTURES } from './sets.ts'
import { type Any, RAISED, RELEASES, shopWith } from './shapes.ts'

const FILE = join(FIXTURES, 'shapes-1.jsonl')

it('format 1 of the record of shapes is read whole, and knows the digest of each release that wrote it', () => {
  const lines = readFileSync(FILE, 'utf8')
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line))
  const text = JSON.stringify(lines.find(({ id }) => id === '$troupe|shapes').json)
  expect(historyText(parseHistory(text))).toBe(text)

  for (const app of RELEASES) {
    const history = parseHistory(text)
    const start = { isDev: false, samples: new Map(), elapsed: () => 0 }
    expect(new Release(app, []).start(history, start)).toEqual([])
    expect(history.started).toEqual(parseHistory(text).started)
  }
})

it('a store with that record fills its idle entities, and refuses what it must', async () => {
  const store = mkdtempSync(join(tmpdir(), 'troupe-shapes-'))
  onTestFinished(() => rmSync(store, { recursive: true, force: true }))
  expect(await troupe(store, ['import', FILE, '--store', store]).ended).toMatchObject({ code: 0 })
  await using t: Any = await testApp(RELEASES[2], { store, nodes: 1, real: true })
  const state = { balance: 0, limits: { day: 0, week: 9 } }

  expect(await t.client.wallet('idle').get()).toEqual([
    { balance: 5, limits: { day: 1, week: 7 } },
    { cents: 2, tax: 1, fee: 3 },
  ])
  expect(await t.client.wallet('sparse').get()).toStrictEqual([
    { balance: 6, limits: { day: 1 } },
    { cents: 2 },
  ])
  await expect(t.deploy(shopWith(state, { cents: 0, fee: 3, tax: 0 }, RAISED))).rejects.toThrow(
    'holds.tax was given up',
  )
  await expect(t.deploy(shopWith(state, { amount: 0, fee: 3 }, RAISED))).rejects.toThrow(
    'holds.cents is gone',
  )
})
