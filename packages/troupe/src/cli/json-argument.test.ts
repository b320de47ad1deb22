import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import { jsonArgument } from './json-argument.ts'

const JSON_TEXT = '{"city":"Köln"}'
const piped = (bytes: Buffer) => Readable.from([bytes.subarray(0, 1), bytes.subarray(1)])

it.each([
  ['UTF-8', Buffer.from(`${JSON_TEXT}\r\n`)],
  ['UTF-8 with a byte order mark', Buffer.from(`\uFEFF${JSON_TEXT}`)],
  ['UTF-16 with a byte order mark', Buffer.from(`\uFEFF${JSON_TEXT}\r\n`, 'utf16le')],
])(
  'jsonArgument reads JSON from standard input for the argument "-" (encoding: %s)',
  async (_, bytes) => {
    expect(await jsonArgument('-', 'the message', piped(bytes))).toEqual({
      text: JSON_TEXT,
      value: { city: 'Köln' },
    })
  },
)

it('jsonArgument refuses standard input in Windows-1252', async () => {
  await expect(jsonArgument('-', '--as', piped(Buffer.from(JSON_TEXT, 'latin1')))).rejects.toThrow(
    '--as: standard input is not valid UTF-8 in line 1; save it as UTF-8',
  )
})

it.each(['{type:Add}', "'{type:Add}'"])(
  'jsonArgument rejects invalid JSON with an error that shows the received text and suggests a pipe: %s',
  async (text) => {
    const { message } = await jsonArgument(text, 'the message').catch((error) => error)
    expect(message).toContain(`It arrived as: ${text}\n`)
    expect(message).toContain('pass - and pipe the JSON')
  },
)

it('jsonArgument rejects "-" if standard input is empty or an earlier argument has already read it', async () => {
  const input = Readable.from([])
  await expect(jsonArgument('-', 'argument 1', input)).rejects.toThrow(/\(nothing\)\n.*quotes\.$/)
  await expect(jsonArgument('-', '--as', input)).rejects.toThrow('--as cannot be -')
})

it('jsonArgument rejects JSON nested more than 300 levels deep, and names the limit', async () => {
  const text = `${'['.repeat(400)}"$type"${']'.repeat(400)}`
  await expect(jsonArgument(text, 'argument 1')).rejects.toThrow(
    'argument 1: the JSON is nested more than 300 levels deep',
  )
})
