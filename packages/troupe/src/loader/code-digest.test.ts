import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { codeDigest } from './code-digest.ts'

describe('codeDigest', () => {
  it('changes with a source, the lock file and a variable that the sources name, but no other', () => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-digest-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const source = { format: 'module' as const, imports: {}, requires: {}, names: [] }
    const digestOf = (helper: string, env: NodeJS.ProcessEnv = {}) =>
      codeDigest(
        {
          [join(folder, 'src/app.ts')]: { ...source, code: 'process.env.LIMIT' },
          [join(folder, 'src/helper.ts')]: { ...source, code: helper },
        },
        env,
      )
    expect(digestOf('1')).toBeUndefined()

    writeFileSync(join(folder, 'yarn.lock'), 'a')
    const digests = [digestOf('1'), digestOf('2'), digestOf('1', { LIMIT: '1' })]
    expect(digestOf('1', { HOSTNAME: 'pod-2' })).toBe(digests[0])
    writeFileSync(join(folder, 'yarn.lock'), 'b')
    expect(new Set([...digests, digestOf('1')]).size).toBe(4)
  })
})
