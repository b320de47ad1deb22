// The payload of a `ResettableCounter`'s dot.
//
// A payload is the writer's count, alone or followed by triples `name, number, count` in ascending order of their
// names. Release 0.12 accepts nothing else, and reads each triple as a count that was taken over from the replica
// `name`. So all other data is in *notes*: triples whose name begins with a control character, and whose count is 0.
//
// | Triple                       | Name                          | Number                    |
// |------------------------------|-------------------------------|---------------------------|
// | A count that was taken over  | `ID`                          | That of the count's write |
// | The run of such a count      | U+0001, `FROM,BASE,LAST ID`   | The same                  |
// | The writer's run             | A tag, `BASE,LAST,TOOK_AFTER` | `FROM` + 1                |
// | A reset, in a dot of its own | U+0000, `TOTAL ID`            | That of the write it saw  |
//
// `counts.ts` explains the fields. In the writer's run, a field is empty if it has its usual value, so most payloads
// are `[count, tag, from + 1, 0]`.
//
// Release 0.12 also rewrites payloads, and copies the notes without understanding them. The writer's run is ignored
// wherever that may have made it wrong:
//
// - A takeover copies the stopped replica's run into the payload of its heir. The run is then beside a count that has
//   no run. It also has the wrong tag: one of 30 characters from U+0002, chosen by a hash of the writer's id.
// - Forgetting an id adds its count to the writer's without adjusting `BASE`. That leaves a run without its count.
import type { Dot } from './author.ts'
import { type Count, type Reset, type Run, runOf, type Write } from './counts.ts'

export type PayloadArray = [count: number, ...triples: (number | string)[]]
export type Payload = number | Readonly<PayloadArray>

type Triple = readonly [name: string, number: number, count: number]

export function isPayload(value: unknown): value is Payload {
  if (!Array.isArray(value)) return Number.isSafeInteger(value)
  if (value.length % 3 !== 1 || value.length === 1 || !Number.isSafeInteger(value[0])) return false
  let last = ''
  for (let i = 1; i < value.length; i += 3) {
    const name: unknown = value[i]
    if (typeof name !== 'string' || name <= last) return false
    if (!Number.isSafeInteger(value[i + 1]) || value[i + 1] < 1) return false
    if (!Number.isSafeInteger(value[i + 2])) return false
    last = name
  }
  return true
}

export function encodeReset({ replica, number, total }: Reset): Payload {
  return [0, `${RESET}${total} ${replica}`, number, 0]
}

/** Returns undefined if the payload holds counts. */
export function decodeReset(payload: Payload): Reset | undefined {
  if (typeof payload === 'number' || payload.length !== 4 || payload[0] !== 0) return undefined
  const [, name, number, count] = payload as readonly [0, ...Triple]
  const [, total, replica] = (count === 0 && RESET_NAME.exec(name)) || []
  return replica === undefined ? undefined : { replica, number, total: Number(total) }
}

/** Encodes a write. `own.run.last` equals `own.number` if this write is itself an increment or decrement. */
export function encodeWrite({ own, taken, tookAfter }: Write): Payload {
  const triples: Triple[] = []
  if (own.run !== undefined) {
    const { from, base, last } = own.run
    const hasTaken = taken.length > 0 && tookAfter < Infinity
    const fields = `${base || ''},${last === own.number ? '' : last},${hasTaken ? tookAfter : ''}`
    const name = tagOf(own.replica) + (fields === ',,' ? '' : fields)
    if (taken.length === 0) return [own.count, name, from + 1, 0]
    triples.push([name, from + 1, 0])
  }
  for (const each of taken) {
    const { replica, number, count } = each
    const { from, base, last } = runOf(each)
    triples.push([replica, number, count])
    triples.push([`${TAKEN_RUN}${from},${base},${last} ${replica}`, number, 0])
  }
  triples.sort(([a], [b]) => (a < b ? -1 : 1))
  return triples.length === 0 ? own.count : [own.count, ...triples.flat()]
}

export function decodeWrite({ author: { replica }, from: number, value }: Dot): Write {
  const payload = value as Payload
  const count = typeof payload === 'number' ? payload : payload[0]
  const tag = tagOf(replica)
  // The usual payload needs no parsing.
  if (typeof payload !== 'number' && soleCountIn(payload) !== undefined && payload[1] === tag) {
    const run = { from: (payload[2] as number) - 1, base: 0, last: number }
    return { own: { replica, number, count, run }, taken: [], tookAfter: Infinity }
  }
  const triples = triplesIn(payload)
  const takenRuns = triples.filter((each) => isNote(each) && each[0].startsWith(TAKEN_RUN))
  const taken = triples.filter((each) => !isNote(each)).map((each) => takenCount(each, takenRuns))
  const ownRuns = triples.filter((each) => isNote(each) && each[0].startsWith(tag))
  const isIntact =
    ownRuns.length === 1 &&
    takenRuns.length === taken.length &&
    taken.every(({ run }) => run !== undefined)
  const fields = isIntact ? OWN_RUN_NAME.exec((ownRuns[0] as Triple)[0]) : null
  if (fields === null)
    return { own: { replica, number, count, run: undefined }, taken, tookAfter: Infinity }
  const [, base, last, tookAfter] = fields
  const from = (ownRuns[0] as Triple)[1] - 1
  const run = { from, base: Number(base ?? 0), last: Number(last ?? number) }
  return { own: { replica, number, count, run }, taken, tookAfter: Number(tookAfter ?? Infinity) }
}

/** Returns the writer's count if the payload has no other, without decoding its notes. */
export function soleCountIn(payload: Payload): number | undefined {
  if (typeof payload === 'number') return payload
  const isSole = payload.length === 4 && payload[3] === 0 && (payload[1] as string) < FIRST_ID
  return isSole ? payload[0] : undefined
}

function takenCount([replica, number, count]: Triple, runs: readonly Triple[]): Count {
  let run: Run | undefined
  for (const [name, ofNumber] of runs) {
    const [, from, base, last, id] = (ofNumber === number && TAKEN_RUN_NAME.exec(name)) || []
    if (id === replica) run = { from: Number(from), base: Number(base), last: Number(last) }
  }
  return { replica, number, count, run }
}

function triplesIn(payload: Payload): readonly Triple[] {
  const triples: Triple[] = []
  if (typeof payload === 'number') return triples
  for (let i = 1; i < payload.length; i += 3)
    triples.push([payload[i], payload[i + 1], payload[i + 2]] as Triple)
  return triples
}

function isNote([name, , count]: Triple): boolean {
  return count === 0 && name < FIRST_ID
}

function tagOf(replica: string): string {
  let hash = 0
  for (let i = 0; i < replica.length; i++) hash = (hash * 37 + replica.charCodeAt(i)) % 65_521
  return String.fromCharCode(2 + (hash % 30))
}

const RESET = '\u0000'
const TAKEN_RUN = '\u0001'
/** The first character that is no control character. */
const FIRST_ID = ' '
const RESET_NAME = new RegExp(`^${RESET}(-?\\d{1,16}) (.+)$`, 's')
const TAKEN_RUN_NAME = /^.(\d{1,16}),(-?\d{1,16}),(\d{1,16}) (.+)$/s
const OWN_RUN_NAME = /^.(?:(-?\d{1,16})?,(\d{1,16})?,(\d{1,16})?)?$/s
