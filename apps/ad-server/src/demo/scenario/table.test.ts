import { expect, it } from 'vitest'
import { RowTally } from './row-tally.ts'
import { readValueRows } from './value-rows.ts'
import { readVolume } from './volume.ts'
import { readWeblog } from './weblog.ts'

const T = '2024-01-01 01:00:00'
const hour = (h: number) => Date.UTC(2024, 0, 1, h)
const read = (text: string, tally = new RowTally('f.csv')) => readValueRows(text, 3_600_000, tally)

it.each([
  `${T},0.4`,
  `"timestamp","value"\n"${T}","0.4"`,
  `timestamp, value\n${T}, 0.4E+00`,
  `Value,note,Timestamp (UTC)\n$0.40,"a, b\nc",${T}`,
  `sep=;\nPrices, "hourly\n\ntimestamp;value\r\n01.01.2024 01:00;0,4\r\n;\r\n`,
  ...[
    '2024-01-01T01:00:00.000Z',
    '2024-01-01T03:00:00+02:00',
    `${T}.123456+00`,
    '2023-12-31 21:30-0330',
    '1704070800',
  ].map((time) => `timestamp,value\n${time},0.4`),
])('readValueRows reads the same time and value from different CSV formats: %j', (text) => {
  expect(read(text)).toEqual([{ at: hour(1), value: 0.4 }])
})

it.each([
  ['01/02/2024 01:00,1', 'no time: got "01/02/2024 01:00", expected a time such as'],
  [`${T},-1`, 'no number >= 0: got "-1", expected a number'],
  [`${T},0,4`, 'not 2 columns'],
])(
  'readValueRows skips an invalid row, and reports its file, line and problem: %j',
  (row, problem) => {
    const tally = new RowTally('f.csv')
    expect(read(`Title\ntimestamp,value\n\n${row}`, tally)).toEqual([])
    expect(tally.problems[0]).toContain(`f.csv:4: ${problem}`)
  },
)

it('readValueRows throws on an ambiguous number such as 1,234, or an ambiguous value column', () => {
  expect(() => read(`timestamp;value\n${T};1,234`)).toThrow(
    'f.csv:2: the number 1,234 is ambiguous',
  )
  expect(() => read(`time,cpm,cpc\n${T},1,2`)).toThrow(
    'f.csv:1: the columns cpm and cpc are ambiguous',
  )
})

const volumeOf = (...figures: string[]) => {
  const rows = figures.map((figure, i) => `2024-01-01 00:${10 + 5 * i};${figure}`)
  return readVolume([{ text: `time;views\n${rows.join('\n')}`, tally: new RowTally('v.csv') }])
}

it.each(['7', '95', '950', '4100'])(
  'readVolume throws on 3.200 beside %s, and names the line, the value and the fix',
  (plain) => {
    expect(() => volumeOf(plain, '3.200')).toThrow(
      'v.csv:3: the number 3.200 is ambiguous; remove the thousands separators, or give a fraction four decimals',
    )
  },
)

it('readVolume accepts a column of numbers such as 3.200, because both readings give the same series', () => {
  const [asWritten, inFull] = [volumeOf('3.200', '0', '1.600'), volumeOf('3200', '0', '1600')]
  for (const minutes of [10, 15, 20]) {
    const at = hour(0) + minutes * 60_000
    expect(asWritten!.volume.at(at)).toBeCloseTo(inFull!.volume.at(at))
  }
})

it('readValueRows reads a price of 3.125 beside one of 3', () => {
  const prices = read(`time,cpm\n${T},3.125\n2024-01-01 02:00,3`)
  expect(prices.map(({ value }) => value)).toEqual([3.125, 3])
})

it('readWeblog counts page views, ignoring query strings, style sheets and bots', () => {
  const firefox = 'Mozilla/5.0 (X11; Linux x86_64) Firefox/120.0'
  const rows = [
    ...['/news/', '/news/?from=a.b', '/style.css?v=3'].map((path) => `${firefox}\t${path}\t${T}`),
    ...['Mozilla/5.0 (compatible; Googlebot/2.1)', 'curl/8.1'].map(
      (agent) => `${agent}\t/news/\t${T}`,
    ),
  ]
  expect(
    readWeblog(['User-Agent\tURL\tTime', ...rows].join('\n'), new RowTally('f')).pages,
  ).toEqual([{ path: '/news/', views: 2 }])
})

it('readVolume repeats a one-day traffic recording on the next day', () => {
  const text = Array.from({ length: 24 }, (_, h) => `${hour(h)},${h < 12 ? 10 : 30}`).join('\n')
  const volume = readVolume([{ text, tally: new RowTally('f') }])?.volume
  expect([9, 13, 33, 37].map((h) => volume?.at(hour(h)))).toEqual([0.5, 1.5, 0.5, 1.5])
})
