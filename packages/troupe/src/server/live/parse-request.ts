import { HEAD_LENGTH_MAX, TIMEOUT_MS_MAX, type ToNode } from '../../client/live-protocol.ts'

export interface Parsed {
  readonly head: ToNode
  /** The frame's value, still encoded. */
  readonly value: string
}

/** Parses a frame, or returns an error message that does not quote the frame. */
export function parseRequest(frame: string): Parsed | string {
  const newline = frame.indexOf('\n')
  const end = newline < 0 ? frame.length : newline
  if (end > HEAD_LENGTH_MAX)
    return `the first line of a frame is longer than ${HEAD_LENGTH_MAX} characters`
  let json: Record<string, unknown> | null
  try {
    json = JSON.parse(frame.slice(0, end)) as typeof json
  } catch {
    return 'the first line of a frame is not JSON'
  }
  const fields = FIELDS.get(json?.['t'])
  if (json === null || fields === undefined) return 'a frame has an unknown type'
  // Copy only the known fields, so that no others are passed on.
  const head: Record<string, unknown> = { t: json['t'] }
  for (const [name, isValid] of fields) {
    if (!isValid((head[name] = json[name])))
      return `a ${head['t'] as string} frame has an invalid ${name}`
  }
  return { head: head as unknown as ToNode, value: frame.slice(end + 1) }
}

type Check = (value: unknown) => boolean

const count: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0
const text: Check = (value) => typeof value === 'string'
const flag: Check = (value) => typeof value === 'boolean'
const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value)
const ADDRESSED = {
  ref: count,
  type: text,
  id: text,
  name: text,
  as: optional(text),
  isRetry: optional(flag),
}
const POSITION = { after: optional(count), last: optional(count), era: optional(text) }
const TABLE: Record<ToNode['t'], Record<string, Check>> = {
  hello: {
    version: count,
    token: optional(text),
    isRefusable: optional(flag),
    confirms: optional(flag),
  },
  got: { length: count },
  check: { ref: count, token: text, isNewer: flag },
  ping: {},
  call: {
    ...ADDRESSED,
    callId: (value) => typeof value === 'string' && /^[\w-]{16,64}$/.test(value),
    timeout: (value) => count(value) && value !== 0 && (value as number) <= TIMEOUT_MS_MAX,
    deadline: count,
    key: optional((value) => typeof value === 'string' && value.length >= 1 && value.length <= 255),
  },
  page: { ...ADDRESSED, ...POSITION, before: optional(count) },
  watch: ADDRESSED,
  follow: { ...ADDRESSED, ...POSITION },
  more: { ref: count },
  close: { ref: count },
}
const FIELDS = new Map<unknown, [string, Check][]>(
  Object.entries(TABLE).map(([type, fields]) => [type, Object.entries(fields)]),
)
