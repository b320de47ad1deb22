import { expect, it } from 'vitest'
import { decodeText } from './text.ts'

const TEXT = 'tea\n/grüner-tee 🍵'
const utf16 = (): Buffer => Buffer.from(`\uFEFF${TEXT}`, 'utf16le')

it.each([
  ['UTF-8', Buffer.from(TEXT)],
  ['UTF-8 with a byte order mark', Buffer.from(`\uFEFF${TEXT}`)],
  ['UTF-16LE', utf16()],
  ['UTF-16BE', utf16().swap16()],
])('decodeText reads %s', (_, bytes) => {
  expect(decodeText(bytes, 'ads.yaml')).toBe(TEXT)
})

it.each([
  ['Windows-1252', Buffer.from('tea\ngrün', 'latin1'), 'UTF-8 in line 2'],
  ['UTF-8 with a stray byte', Buffer.from([...Buffer.from(`${TEXT}\n`), 0xe9]), 'UTF-8 in line 3'],
  ['UTF-16 that is cut off', utf16().subarray(0, -1), 'UTF-16LE in line 2'],
])('decodeText refuses %s, and names the source, the line and the cure', (_, bytes, place) => {
  expect(() => decodeText(bytes, 'ads.yaml')).toThrow(
    `ads.yaml is not valid ${place}; save it as UTF-8`,
  )
})

it.each(['fffe000074000000', '0000feff00000074'])('decodeText names UTF-32 in %s', (hex) => {
  expect(() => decodeText(Buffer.from(hex, 'hex'), 'a.csv')).toThrow(
    'a.csv is in UTF-32; save it as UTF-8',
  )
})
