import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { transformSync } from 'esbuild'
import { expect, it, onTestFinished } from 'vitest'
import { readEnvFile } from './env-file.ts'

const source = readFileSync(new URL('env-yield.ts', import.meta.url), 'utf8')
const { code } = transformSync(source, { loader: 'ts' })
const LOAD = "process.loadEnvFile('.env.local'); process.loadEnvFile('.env')"
const OWN_LOADER = `const { MAIL } = parseEnv(readFileSync('.env.local', 'utf8'))
  if (!Object.hasOwn(process.env, 'MAIL')) process.env.MAIL = MAIL`
const READER = "readFileSync('.env.local'); process.stdout.write(process.env.MAIL + ' ')"
const OTHER_FILES = `for (const file of ['.env.example', '.env.dev', 'db/.env']) readFileSync(file)
  process.loadEnvFile('db/.env'); process.stdout.write(process.env.MAIL + ' ')`

it.each([
  ['the app has no loader', '', {}, 'live'],
  ['the app calls process.loadEnvFile', LOAD, {}, 'sandbox'],
  ['the app uses a loader like dotenv', OWN_LOADER, {}, 'sandbox'],
  ['the app loads only .env', 'process.loadEnvFile()', {}, 'live'],
  ['the app reads an env file but sets nothing', READER, {}, 'live live'],
  [
    'the app passes a URL to process.loadEnvFile',
    "process.loadEnvFile(new URL('.env.local', import.meta.url))",
    {},
    'sandbox',
  ],
  ['the app reads only unrelated env files', OTHER_FILES, {}, 'live live'],
  ['the real environment sets the variable', LOAD, { MAIL: 'live' }, 'live'],
])(
  "with yieldToEnvLoaders, an app's own env loader overrides .env values but not real environment variables (case: %s)",
  (_, loader, given, expected) => {
    const files = { '.env': 'MAIL=live', '.env.local': 'MAIL=sandbox' }
    expect(mailUnder(files, loader, given)).toBe(expected)
  },
)

const expanding = (isSet: string) => `const { MAIL } = parseEnv(readFileSync('.env', 'utf8'))
  if (!(${isSet})) process.env.MAIL = MAIL.replace(/^encrypted:|[$]{HOST}/, 'smtp')`

it.each([
  ['${HOST}:25', expanding("'MAIL' in process.env"), {}, 'smtp:25'],
  ['encrypted::25', expanding("Object.hasOwn(process.env, 'MAIL')"), {}, 'smtp:25'],
  ['${HOST}:25', expanding("'MAIL' in process.env"), { MAIL: 'given' }, 'given'],
  ['pa$MAIL', "readFileSync('.env'); process.stdout.write(process.env.MAIL)", {}, 'pa$MAILpa$MAIL'],
])(
  "the raw value %s of .env yields only to the app's own loader (%#)",
  (raw, loader, given, expected) => {
    expect(mailUnder({ '.env': `MAIL=${raw}` }, loader, given)).toBe(expected)
  },
)

function mailUnder(files: Record<string, string>, loader: string, given: Record<string, string>) {
  const cwd = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-env-')))
  onTestFinished(() => rmSync(cwd, { recursive: true }))
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text)
  mkdirSync(join(cwd, 'db'))
  for (const file of ['.env.dev', 'db/.env']) writeFileSync(join(cwd, file), 'OTHER=1')
  writeFileSync(join(cwd, '.env.example'), 'MAIL=')
  const env = {
    ...readEnvFile(
      join(cwd, '.env'),
      () => false,
      () => {},
      given,
    ),
    ...given,
  }
  const script = `${code}
    import { readFileSync } from 'node:fs'
    import { parseEnv } from 'node:util'
    yieldToEnvLoaders(); ${loader}
    setImmediate(() => process.stdout.write(process.env.MAIL))`

  const args = ['--input-type=module', '-e', script]
  return execFileSync(process.execPath, args, { cwd, env, encoding: 'utf8' })
}
