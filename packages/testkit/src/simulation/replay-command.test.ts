import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { replayCommand } from './replay-command.ts'

describe('replayCommand in PowerShell', () => {
  beforeEach(() => void vi.stubEnv('PSModulePath', 'Modules'))
  afterEach(() => void vi.unstubAllEnvs())

  it('sets its environment variables for one run only', () => {
    expect(replayCommand({ TROUPE_SEED: 17, TROUPE_TWICE: 1 }).split('\n')).toEqual([
      'run this test with TROUPE_SEED=17 TROUPE_TWICE=1',
      "  in PowerShell: try { $env:TROUPE_SEED='17'; $env:TROUPE_TWICE='1'; npm test } finally { Remove-Item Env:TROUPE_SEED, Env:TROUPE_TWICE }",
    ])
  })

  it('passes backslashes, quotes and dollar signs unchanged', () => {
    const test = { file: "it's/$id.test.ts", pattern: 'a sale' }
    expect(replayCommand({ TROUPE_REPLAY: 'runs\\1.json' }, test)).toContain(
      "{ $env:TROUPE_REPLAY='runs\\1.json'; npx vitest run 'it''s/$id.test.ts' -t 'a sale' }",
    )
  })
})
