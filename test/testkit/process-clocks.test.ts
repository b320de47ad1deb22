import { checkSimulation } from '@troupe/testkit/simulator'
import { randomUUIDv7 } from 'node:crypto'
import { defineApp, entity } from 'troupe'
import { testApp } from 'troupe/test'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

const { Now } = Temporal
const time = new Intl.DateTimeFormat('sv', {
  timeZone: 'UTC',
  dateStyle: 'short',
  timeStyle: 'medium',
})
const utc = (text: string) => Date.parse(`${text}Z`)

/** Each returns milliseconds. */
const CLOCKS: Record<string, () => number> = {
  'Date.now': () => Date.now(),
  'performance.now': () => performance.now(),
  'Temporal.Now.instant': () => Now.instant().epochMilliseconds,
  'Temporal.Now.zonedDateTimeISO': () => Now.zonedDateTimeISO().epochMilliseconds,
  'Temporal.Now.plainDateTimeISO': () => utc(Now.plainDateTimeISO('Asia/Tokyo').toString()),
  'Temporal.Now.plainDateISO': () =>
    utc(`${Now.plainDateISO('UTC').toString()}T${Now.plainTimeISO('UTC').toString()}`),
  'process.hrtime': () => process.hrtime([0, 999_999_999]).reduce((s, ns) => s * 1e3 + ns / 1e6),
  'process.hrtime.bigint': () => Number(process.hrtime.bigint()) / 1e6,
  'process.uptime': () => process.uptime() * 1e3,
  'Intl.DateTimeFormat.format': () => utc(time.format()),
  'Intl.DateTimeFormat.formatToParts': () =>
    utc(
      time
        .formatToParts()
        .map(({ value }) => value)
        .join(''),
    ),
}

async function elapsedIn20Seconds(read: () => number): Promise<number> {
  const methods = {
    async measure() {
      const before = read()
      await new Promise((resolve) => setTimeout(resolve, 20_000))
      return read() - before
    },
  }
  const watch = entity('watch', { state: 0, methods })
  await using t = await testApp(defineApp({ name: 'app', entities: { watch } }), { nodes: 1 })
  return await t.client.watch('a').measure()
}

describe.each(Object.entries(CLOCKS))('the clock %s', (name, read) => {
  it('follows virtual time under testApp, and real time afterwards', async () => {
    const before = read()
    expect(await elapsedIn20Seconds(read)).toBeCloseTo(20_000, 0)
    expect(read()).toBeGreaterThanOrEqual(before)
  })

  it('is refused in a simulation without virtualGlobals', async () => {
    await expect(
      checkSimulation('clock', { nodes: 1, seeds: 1, shrinkRunsMax: 0 }, async () => void read()),
    ).rejects.toThrow(`${name}() was called in a simulation`)
  })
})

it('randomUUIDv7 follows virtual time under testApp', async () => {
  const read = () => {
    const id = randomUUIDv7()
    expect(id).toMatch(/^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
    return Number.parseInt(id.slice(0, 13).replace('-', ''), 16)
  }
  expect(await elapsedIn20Seconds(read)).toBe(20_000)
})

it('a clock that code on a node has captured is real after the test', async () => {
  let captured = () => 0
  await elapsedIn20Seconds(() => (captured = process.uptime.bind(process))())

  expect(Math.abs(captured() - process.uptime())).toBeLessThan(5)
})

it('testApp and probes work on a build of Node.js without Temporal', async () => {
  vi.stubGlobal('Temporal', undefined)
  onTestFinished(() => void vi.unstubAllGlobals())
  await using t = await testApp(defineApp({ name: 'app' }), { nodes: 1 })
  const probe = t.createProbe<object>()
  probe.ref.tell({ tags: new Set([{ a: 1 }]) })

  await probe.expectMessage({ tags: new Set([{ a: 1 }]) })
})
