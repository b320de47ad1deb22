import { crc32 } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { Decoder, Encoder, MAGIC } from './format.ts'
import type { Item } from './items.ts'

const row = (bytes: string | Buffer): Item => ({
  kind: 'row',
  id: 'a|1',
  key: 'k',
  bytes: Buffer.from(bytes),
})
const ITEMS: Item[] = [
  { kind: 'setting', name: 'app', value: 'shop' },
  { kind: 'entity', id: ',"json":\n\0\uD800', revision: 2, tags: ['x,', 'json'], deleted: true },
  row(' {"n":12345678901234567890, "n":1.0,"crc":"é"} '),
  row(Buffer.of(0, 255, 10)),
  row(''),
]

function encoded(items: readonly Item[]): Buffer {
  const chunks: Buffer[] = []
  const encoder = new Encoder((bytes) => chunks.push(Buffer.from(bytes)), '2030-01-01T00:00:00Z')
  for (const item of items) encoder.add(item)
  encoder.finish()
  return Buffer.concat(chunks)
}

function decoded(content: Buffer | string, chunkBytes = 65_536): Item[] {
  const file = Buffer.from(content)
  const items: Item[] = []
  const decoder = new Decoder((item) => items.push(item))
  for (let at = 0; at < file.length; at += chunkBytes)
    decoder.push(file.subarray(at, at + chunkBytes))
  decoder.finish()
  return items
}

const FILE = encoded(ITEMS)
const TEXT = FILE.toString()
const LINES = TEXT.trimEnd().split('\n')
const lineAt = (offset: number): number => FILE.toString('latin1', 0, offset).split('\n').length

describe('the export file codec', () => {
  it.each([1, 7, 65_536])(
    'decodes the original items when the file is read in chunks of %i bytes',
    (chunkBytes) => expect(decoded(FILE, chunkBytes)).toEqual(ITEMS),
  )

  it('writes valid JSON on every line, and embeds JSON values directly', () =>
    expect(LINES.map((line) => JSON.parse(line))[3]).toMatchObject({ json: { n: 1, crc: 'é' } }))

  it('splits a large value across several lines, and reassembles it on decoding', () => {
    const bytes = Buffer.alloc(2_000_000, '\0é!')
    const file = encoded([row(bytes), row('1')])
    expect(file.toString().match(/"kind":"part"/g)).toHaveLength(3)
    const [large, small] = decoded(file)
    expect(large?.bytes?.equals(bytes)).toBe(true)
    expect(small).toEqual(row('1'))
  })

  it.each([
    ['CRLF line ends', TEXT.replaceAll('\n', '\r\n')],
    ['a byte order mark', `\uFEFF${TEXT}`],
    ['no final newline', TEXT.trimEnd()],
    ['blank lines and extra whitespace', `\n${TEXT.replaceAll('\n', ' \n\n\t')}`],
  ])('still decodes a file that has %s', (_, text) => expect(decoded(text, 2)).toEqual(ITEMS))

  it(
    'reports the number of the damaged line when a bit is flipped in any byte of the file',
    { tags: 'long' },
    () => {
      for (let at = 0; at < FILE.length; at++) {
        for (const bit of [1, 32, 128]) {
          const damaged = Buffer.from(FILE)
          damaged[at]! ^= bit
          expect(() => decoded(damaged), `byte ${at}`).toThrow(new RegExp(`^line ${lineAt(at)}: `))
        }
      }
    },
  )

  it('reports the line number at which a truncated file ends', () => {
    for (let at = 1; at < FILE.length - 1; at++)
      expect(() => decoded(FILE.subarray(0, at)), `byte ${at}`).toThrow(`line ${lineAt(at)}: `)
    expect(() => decoded(FILE.subarray(0, -30))).toThrow('the file is truncated')
  })

  it.each([
    ['a missing line', LINES.toSpliced(2, 1), 3],
    ['a repeated line', LINES.toSpliced(2, 0, LINES[2]!), 4],
    ['swapped lines', LINES.toSpliced(4, 2, LINES[5]!, LINES[4]!), 5],
    ['a second export appended', [...LINES, ...LINES], 8],
  ])('reports the first damaged line of a file that has %s', (_, lines, line) =>
    expect(() => decoded(lines.join('\n'))).toThrow(`line ${line}: the line is damaged`),
  )

  it.each([
    [
      TEXT.replace('"format":1', '"format":2'),
      'format 2, and this release reads format 1; run a newer release',
    ],
    [Buffer.from(`\uFEFF${TEXT}`, 'utf16le'), 'UTF-16'],
    [Buffer.of(0x1f, 0x8b, 8), 'gunzip'],
    ['{"id":1}\n', 'not the first line of a file from troupe export'],
    ['', 'the file is empty'],
  ])(
    'explains why it cannot read an empty file, or a file in another format or encoding (case %#)',
    (file, problem) => expect(() => decoded(file)).toThrow(new RegExp(`^line 1: .*${problem}`)),
  )

  it.each([
    ['{"kind":"stream"', 'its kind "stream" is unknown'],
    ['{"kind":"slot","slot":"a","more":1', 'its field "more" is unknown'],
    ['{"kind":"setting","name":"../x","value":""', 'its name is missing or invalid'],
    ['{"kind":"row","id":"a","key":"b"', 'its value is missing or invalid'],
    ['{"kind":"end","counts":{}', 'its counts differ'],
  ])('rejects a line with invalid content even if its checksum is correct: %s', (body, problem) => {
    let crc = 0
    const lines = [`${MAGIC}1`, body].map(
      (line) => `${line},"crc":"${(crc = crc32(line, crc)).toString(16).padStart(8, '0')}"}\n`,
    )
    expect(() => decoded(lines.join(''))).toThrow(`line 2: the line is damaged: ${problem}`)
  })
})
