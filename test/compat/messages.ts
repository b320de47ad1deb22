import type { ToClient, ToNode } from '../../packages/troupe/src/edge/protocol.ts'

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

/** What the beacon tokens of the fixture were made from. */
export const BEACON = {
  secret: 'secret of the fixture',
  responseId: 'node-1.42',
  issuedAt: 1.75e12,
  target: { creativeId: 'box', campaignId: 'acme/thé', landingUrl: 'https://tea.example/?é' },
}
