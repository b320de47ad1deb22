import { afterEach, expect, it, vi } from 'vitest'
import { readSettings, readyWhenCutOff } from './settings-file.ts'

afterEach(() => void vi.unstubAllEnvs())

it.each([
  [undefined, true],
  ['', true],
  ['true', true],
  ['false', false],
])(
  'readyWhenCutOff() parses the environment variable AD_READY_WHEN_CUT_OFF=%s as %s',
  (text, isReady) => {
    vi.stubEnv('AD_READY_WHEN_CUT_OFF', text)
    expect(readyWhenCutOff()).toBe(isReady)
  },
)

it('readyWhenCutOff throws an error that names AD_READY_WHEN_CUT_OFF if its value is not true or false', () => {
  vi.stubEnv('AD_READY_WHEN_CUT_OFF', 'no')
  expect(readyWhenCutOff).toThrow('AD_READY_WHEN_CUT_OFF must be true or false, got no')
})

it('readSettings ignores the AD_SERVE_PORT that Kubernetes sets for a service named ad-serve', async () => {
  vi.stubEnv('AD_SERVE_PORT', 'tcp://127.0.0.1:80')
  expect((await readSettings()).serve).toBeUndefined()
})

it('readSettings refuses an admin token of fewer than 16 characters', async () => {
  vi.stubEnv('AD_ADMIN_TOKEN', ` ${'x'.repeat(15)}\n`)
  await expect(readSettings()).rejects.toThrow('must have at least 16 characters')
  vi.stubEnv('AD_ADMIN_TOKEN', 'x'.repeat(16))
  expect((await readSettings()).adminToken).toBe('x'.repeat(16))
})
