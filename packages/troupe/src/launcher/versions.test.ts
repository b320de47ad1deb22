import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Versions } from './versions.ts'

/** Returns a function that compiles the next version of a small app, and resolves with its file. */
function compiler(onChange: (() => void) | undefined): () => Promise<string> {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'] })
  const folder = mkdtempSync(join(tmpdir(), 'troupe-versions-'))
  writeFileSync(join(folder, 'app.ts'), 'export default "shop"')
  const versions = new Versions(join(folder, 'app.ts'), onChange)
  onTestFinished(() => {
    versions.close()
    vi.useRealTimers()
    rmSync(folder, { recursive: true })
  })
  return async () => {
    let deployed = ''
    await versions.next(async (file) => void (deployed = file))
    return deployed
  }
}

describe.each([
  ['with a file watcher', (): void => {}],
  ['without a file watcher', undefined],
])('the app compiler (Versions) after its temporary folder was deleted (%s)', (_, onChange) => {
  it('still compiles the next version of the app', async () => {
    const next = compiler(onChange)
    rmSync(dirname(await next()), { recursive: true })
    expect(readFileSync(await next(), 'utf8')).toContain('shop')
  })

  it("restores the running version's compiled file, including lines appended after compilation", async () => {
    const file = await compiler(onChange)()
    appendFileSync(file, '{"snapshot":{},"stamps":{"größe.json":""}}\n')
    const before = readFileSync(file, 'utf8')
    vi.advanceTimersByTime(1_000)
    rmSync(dirname(file), { recursive: true })
    vi.advanceTimersByTime(1_000)
    expect(readFileSync(file, 'utf8')).toBe(before)
  })
})
