/** The manual's recipe for large suites, and test files that fail if they see each other's state. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from '../../repo/repository.ts'

/** Writes the two files of the recipe, as the manual has them. */
export function writeRecipe(folder: string): void {
  const page = readFileSync(join(root, 'docs/testing/large-suites.md'), 'utf8')
  const files = [...page.matchAll(/^```ts fragment\n\/\/ (\S+)\n(.*?)^```$/gms)]
  if (files.length !== 2) throw new Error(`the recipe has ${files.length} files, not 2`)
  for (const [, name, text] of files) writeFileSync(join(folder, name!), text!)
}

const APP = `
import { defineApp, entity } from 'troupe'
import { price } from './price.ts'
export const calls: string[] = []
const order = entity('order', { state: 0, methods: { place: (self) => (calls.push(self.id), price()) } })
export default defineApp({ name: 'shop', entities: { order } })`

const HEAD = `
import { testApp } from 'troupe/test'
import { expect, it, vi } from 'vitest'
import app, { calls } from './app.ts'
`

/** Checks that it starts clean, and leaves a mock, a spy, stubs and fake timers behind. */
const untidy = (n: number) => `${HEAD}
${n % 2 === 0 ? `vi.mock('./price.ts', () => ({ price: () => ${n} }))` : ''}
it('starts clean', async () => {
  expect([calls, process.env.SHOP, globalThis.shop, vi.isFakeTimers()]).toEqual([[], undefined, undefined, false])
  expect(vi.isMockFunction(Math.sign)).toBe(false)
  // Virtual time begins on 1 January 2026, and its timers are not those of Node.js.
  const timer = setTimeout(() => {})
  expect(timer.constructor.name).toBe('Timeout')
  expect(Math.abs(Date.now() - performance.timeOrigin - process.uptime() * 1000)).toBeLessThan(60_000)
  const t = await testApp(app, { nodes: 1 })
  expect(await t.client.order('${n}').place()).toBe(${n % 2 === 0 ? n : 100})
  await t.stop()
  vi.spyOn(Math, 'sign')
  vi.stubEnv('SHOP', '${n}')
  vi.stubGlobal('shop', ${n})
  vi.useFakeTimers()
})`

const BUSY = `${HEAD}
it('times out while its cluster runs', { timeout: 3_000 }, async () => {
  const t = await testApp(app, { nodes: 1 })
  for (;;) {
    await t.clock.advance('30s')
    await new Promise((resolve) => setImmediate(resolve))
  }
})
// Vitest runs the largest file first.
// ${'.'.repeat(2_000)}`

export const UNTIDY_FILES: Readonly<Record<string, string>> = {
  'app.ts': APP,
  'price.ts': 'export const price = () => 100',
  'busy.test.ts': BUSY,
  ...Object.fromEntries([1, 2, 3, 4, 5, 6].map((n) => [`untidy-${n}.test.ts`, untidy(n)])),
}
