import type { IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import { expect, it } from 'vitest'
import { bodyOf } from './http-call.ts'
import type { Backend } from './http-replies.ts'

function read(bytes: Buffer): Promise<string> {
  const request = Object.assign(Readable.from([bytes]), { headers: {} })
  return bodyOf(request as IncomingMessage, {} as Backend)
}

it('bodyOf reads UTF-16 with a byte order mark', async () => {
  expect(await read(Buffer.from('\uFEFF["Köln"]', 'utf16le'))).toBe('["Köln"]')
})

it('bodyOf refuses Windows-1252 as a bad request', async () => {
  await expect(read(Buffer.from('["Köln"]', 'latin1'))).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    message: 'the request body is not valid UTF-8 in line 1; save it as UTF-8',
  })
})
