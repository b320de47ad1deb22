import type { ToClient, ToNode } from '../../packages/troupe/src/edge/protocol.ts'
import type * as Live from '../../packages/troupe/src/client/live-protocol.ts'

const cursor = { epoch: 'épo', changes: 2 ** 35, digest: 'abc' }
const opening = { channel: 300, name: 'vues/é', typeName: 'PNCounter' }
const counts = { up: 2 ** 40, down: 3 }
const state = Uint8Array.of(0, 128, 255)

/** Every message of the edge protocol, with and without its optional fields. */
export const TO_NODE: readonly ToNode[] = [
  { type: 'Hello', version: 1, token: 'jeton' },
  { type: 'Hello', version: 1, token: undefined },
  { type: 'Ping' },
  { type: 'OpenRead', ...opening, cursor },
  { type: 'OpenRead', ...opening, cursor: undefined },
  { type: 'OpenWrite', ...opening, secret: 'secret' },
  { type: 'Write', channel: 1, total: counts, wasStored: true },
  { type: 'Close', channel: 1 },
]

export const TO_CLIENT: readonly ToClient[] = [
  { type: 'Welcome', version: 1 },
  { type: 'Pong' },
  { type: 'Delta', channel: 1, isReset: true, state, end: { cursor, check: '12' } },
  { type: 'Delta', channel: 1, isReset: false, state, end: undefined },
  { type: 'Absent', channel: 1 },
  { type: 'Stored', channel: 1, held: counts },
  { type: 'Forgotten', channel: 1 },
  { type: 'Refused', channel: 1, code: 'FORBIDDEN' },
  { type: 'Refused', channel: 1, code: 'KEY_DELETED' },
  { type: 'Refused', channel: 1, code: 'KEY_HAS_OTHER_TYPE' },
  { type: 'Refused', channel: 1, code: 'TOO_MANY_KEYS' },
]

const addressed = {
  ref: 2 ** 40,
  type: 'room',
  id: 'é/1',
  name: 'post',
  as: '{"id":"zoë"}',
  isRetry: true,
}
const position = { after: 3, last: 5, era: 'épo' }

/** The frames that the flags of `hello` and `welcome` announce. */
type Negotiated = 'got' | 'check' | 'checked' | 'part'

/** Every other message of the live protocol without the flags, and its values. */
export const LIVE_TO_NODE: {
  [T in Exclude<Live.ToNode['t'], Negotiated>]: [Live.ToNode & { t: T }, ...string[]]
} = {
  hello: [{ t: 'hello', version: 1, token: 'jeton' }],
  ping: [{ t: 'ping' }],
  call: [
    {
      t: 'call',
      ...addressed,
      callId: 'call-of-a-client',
      timeout: 500,
      deadline: 1.75e12,
      key: 'clé',
    },
    '["thé"]',
  ],
  page: [{ t: 'page', ...addressed, ...position, before: 9 }],
  watch: [{ t: 'watch', ...addressed }, '[]'],
  follow: [{ t: 'follow', ...addressed, ...position }],
  more: [{ t: 'more', ref: 1 }],
  close: [{ t: 'close', ref: 1 }],
}

export const LIVE_TO_CLIENT: {
  [T in Exclude<Live.ToClient['t'], Negotiated>]: [Live.ToClient & { t: T }, ...string[]]
} = {
  welcome: [{ t: 'welcome', time: 1.75e12, user: 'zoë', calls: 64, characters: 1_000 }],
  pong: [{ t: 'pong', time: 1.75e12 }],
  renew: [{ t: 'renew' }],
  result: [{ t: 'result', ref: 1 }, '"thé"'],
  value: [{ t: 'value', ref: 1 }, '2'],
  entries: [{ t: 'entries', ref: 1, after: 3, era: 'épo' }, '[10,"a"]', '[11,"b"]'],
  error: [{ t: 'error', ref: 1, code: 'SOLD_OUT', message: 'épuisé' }, '{"left":0}'],
}

/** The flags, and the frames that they announce. */
export const NEGOTIATED_TO_NODE: readonly Live.ToNode[] = [
  { t: 'hello', version: 1, token: 'jeton', isRefusable: true, confirms: true },
  { t: 'got', length: 70_000 },
  { t: 'check', ref: 1, token: 'nouveau', isNewer: true },
]

export const NEGOTIATED_TO_CLIENT: readonly [Live.ToClient, ...string[]][] = [
  [{ ...LIVE_TO_CLIENT.welcome[0], nodes: 3, confirms: true, checksTokens: true }],
  [{ t: 'pong', time: 1.75e12, nodes: 3 }],
  [{ t: 'checked', ref: 1, user: 'zoë' }],
  [{ t: 'checked', ref: 2 }],
  [{ t: 'part', ref: 1, isLast: true }, 'thé"'],
]

/** The sending actor in the context of a message on a link. */
export const SENDER = { name: 'enchère/1', node: 'node-1', cause: 'a.7', flow: 'a.1' }

/** What the beacon tokens of the fixture were made from. */
export const BEACON = {
  secret: 'secret of the fixture',
  responseId: 'node-1.42',
  issuedAt: 1.75e12,
  target: { creativeId: 'box', campaignId: 'acme/thé', landingUrl: 'https://tea.example/?é' },
}

export const TARGET_WITH_SITE = { ...BEACON.target, siteId: 'actualités' }
