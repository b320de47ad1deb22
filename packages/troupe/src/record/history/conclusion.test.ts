import { expect, it } from 'vitest'
import { callOf, HOUR, MINUTE, START } from '../machines.test-support.ts'
import { conclusionOf } from './conclusion.ts'

const client = { id: 'client:1', until: START + 2 * MINUTE }
const keyed = { id: 'key:k', until: START + 24 * HOUR, fingerprint: 'f' }
const CALLS = {
  plain: {},
  'plain retry': { isRetry: true },
  client: { key: client },
  'client retry': { key: client, isRetry: true },
  keyed: { key: keyed },
  'keyed retry': { key: keyed, attemptKey: client, isRetry: true },
  'keyed, two-day': { key: keyed, deadline: START + 48 * HOUR },
  nested: { key: { ...client, id: 'outer/pay/1' } },
  "user's": { key: client, user: '{}' },
  "user's nested": { key: { ...client, id: 'outer/pay/1' }, isForUser: true },
  "user's keyed": { key: keyed, attemptKey: client, user: '{}' },
  "user's keyed, in-process": { key: keyed, user: '{}' },
}

const result = { type: 'Result', value: '1' } as const
const failure = { type: 'Failure', kind: 'User', message: 'no' } as const
const none = {
  hasReadCallId: false,
  hasCalled: false,
  hasNestedChange: false,
  hasChangedTwice: false,
  isCutShort: false,
  keepsFailures: false,
}
const nested = { ...none, hasCalled: true, hasNestedChange: true }
const once = { ...nested, keepsFailures: undefined }
const twice = { ...once, hasChangedTwice: true }
const error = { ...failure, kind: 'Other' } as const
const timeout = { ...failure, kind: 'Troupe', code: 'CALL_TIMED_OUT' } as const
const RUNS = {
  'refuses after a read': [failure, false, { ...once, hasNestedChange: false }],
  'refuses after a change': [failure, false, once],
  'throws after a change': [error, false, once],
  'throws after two changes': [error, false, twice],
  'times out after two changes': [timeout, false, { ...twice, isCutShort: true }],
  'refunds after a timeout': [timeout, false, twice],
  'times out with keepsFailures': [
    timeout,
    false,
    { ...twice, isCutShort: true, keepsFailures: true },
  ],
  reads: [result, false, undefined],
  'reads much': [{ ...result, value: 'x'.repeat(5_000) }, false, undefined],
  writes: [result, true, undefined],
  fails: [failure, false, undefined],
  'writes with its id': [result, true, { ...none, hasReadCallId: true }],
  'changes another': [result, false, nested],
  'changes another and fails': [failure, false, nested],
  'keeps a failure after a read': [
    failure,
    false,
    { ...none, hasCalled: true, keepsFailures: true },
  ],
  'keeps a failure after a change': [failure, false, { ...nested, keepsFailures: true }],
} as const

// The last column has each receipt, with its lifetime in minutes.
it.each([
  ['plain', 'reads', 'Volatile', ''],
  ['plain', 'reads much', 'Forgotten', ''],
  ['plain', 'fails', 'Volatile', ''],
  ['plain', 'writes', 'StoredReply', ''],
  ['plain', 'keeps a failure after a change', 'Volatile', ''],
  ['plain retry', 'reads', 'StoredReply', ''],
  ['plain retry', 'reads much', 'Forgotten', ''],
  ['plain retry', 'fails', 'StoredReply', ''],
  ['client', 'changes another', 'Volatile', ''],
  ['client', 'writes with its id', 'CoveredByReceipt', 'client:1 2'],
  ['client retry', 'fails', 'CoveredByReceipt', 'client:1 2'],
  ['keyed', 'refuses after a read', 'Volatile', ''],
  ['keyed', 'refuses after a change', 'CoveredByReceipt', 'key:k 1455'],
  ['keyed', 'throws after a change', 'Volatile', ''],
  ['keyed', 'throws after two changes', 'CoveredByReceipt', 'key:k 1455'],
  ['keyed', 'times out after two changes', 'Volatile', ''],
  ['keyed', 'refunds after a timeout', 'CoveredByReceipt', 'key:k 1455'],
  ['keyed', 'times out with keepsFailures', 'Volatile', ''],
  ['keyed', 'writes', 'CoveredByReceipt', 'key:k 1440'],
  ['keyed', 'changes another and fails', 'Volatile', ''],
  ['keyed', 'keeps a failure after a read', 'CoveredByReceipt', 'key:k 1440'],
  ['keyed', 'keeps a failure after a change', 'CoveredByReceipt', 'key:k 1455'],
  ['keyed retry', 'fails', 'CoveredByReceipt', 'client:1 2'],
  ['keyed, two-day', 'writes', 'StoredReply', 'key:k 1440'],
  ['nested', 'changes another', 'Volatile', ''],
  ['nested', 'writes', 'CoveredByReceipt', 'outer/pay/1 2'],
  ["user's", 'writes', 'CoveredByReceipt', 'client:1 2'],
  ["user's", 'writes with its id', 'CoveredByReceipt', 'client:1 1440'],
  ["user's", 'changes another and fails', 'CoveredByReceipt', 'client:1 1455'],
  ["user's nested", 'writes with its id', 'CoveredByReceipt', 'outer/pay/1 1440'],
  ["user's keyed", 'writes', 'CoveredByReceipt', 'key:k 1440, client:1 2'],
  ["user's keyed, in-process", 'writes', 'StoredReply', 'key:k 1440'],
] as const)(
  'conclusionOf chooses how to store a reply and which receipts to keep (call: %s, outcome: %s, expected: %s)',
  (call, run, entry, receipts) => {
    const [reply, hasChanged, reach] = RUNS[run]
    const { session, receipt, attemptReceipt } = conclusionOf(
      callOf(CALLS[call]),
      reply,
      hasChanged,
      reach,
      START,
    )
    const kept = [receipt, attemptReceipt].flatMap((key) =>
      key ? `${key.id} ${(key.until - START) / MINUTE}` : [],
    )

    expect([session, kept.join(', ')]).toEqual([entry, receipts])
  },
)
