import { mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, it, onTestFinished, vi } from 'vitest'
import { scan } from './scan.ts'

it("scan finds a CommonJS import when process.cwd() and the app's path differ in letter case", async () => {
  const folder = realpathSync.native(mkdtempSync(join(tmpdir(), 'Troupe-scan-')))
  const [app, rates] = [join(folder, 'app.ts'), join(folder, 'rates.cjs')]
  writeFileSync(app, `export { vat } from './rates.cjs'`)
  writeFileSync(rates, 'exports.vat = 19')
  const cwd = vi.spyOn(process, 'cwd').mockReturnValue(folder.toLowerCase())
  onTestFinished(() => {
    cwd.mockRestore()
    rmSync(folder, { recursive: true })
  })
  const files = await scan(`import(${JSON.stringify(app)})`, folder, {})
  expect(files.get(rates)?.format).toBe('commonjs')
  expect(files.get(app)?.imports).toEqual({ './rates.cjs': pathToFileURL(rates).href })
})
