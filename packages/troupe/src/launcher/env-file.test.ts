import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { readEnvFile } from './env-file.ts'

function read(bytes: Buffer) {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'troupe-env-'))
  const path = join(folder.path, '.env')
  writeFileSync(path, bytes)
  const warnings: string[] = []
  const warn = (warning: string): void => void warnings.push(warning)
  return { variables: readEnvFile(path, () => false, warn, {}), warnings }
}

it.each(['utf8', 'utf16le'] as const)('readEnvFile reads %s with a byte order mark', (encoding) => {
  expect(read(Buffer.from('\uFEFFCITY=Köln\r\n', encoding))).toEqual({
    variables: { CITY: 'Köln' },
    warnings: [],
  })
})

it('readEnvFile refuses Windows-1252 with the file and the line, and without its content', () => {
  expect(() => read(Buffer.from('A=1\nPASSWORD=Köln\n', 'latin1'))).toThrow(
    /^\S+\.env is not valid UTF-8 in line 2; save it as UTF-8$/,
  )
})

it('readEnvFile ignores an encrypted file with a warning', () => {
  expect(read(Buffer.from('\0GITCRYPT\0\xF3\x9A', 'latin1'))).toEqual({
    variables: {},
    warnings: [expect.stringContaining('so it is ignored')],
  })
})

it('readEnvFile can withhold the values that the app has to expand or decrypt', () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'troupe-env-'))
  const path = join(folder.path, '.env')
  writeFileSync(
    path,
    'HOST=db\nURL=postgres://${HOST}\nKEY=encrypted:BE9Y\nPEER=$HOST\nHASH=$2b$10$abc',
  )
  const yes = () => true

  expect(readEnvFile(path, yes, () => {}, {}, yes)).toEqual({ HOST: 'db', HASH: '$2b$10$abc' })
})
