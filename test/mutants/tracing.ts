import type { Mutant } from './mutant.ts'

const KIT = ['test/testkit/messages.test']
const DEV = ['packages/troupe/src/entity/timeline/message-recorder.test']
const TRACER = 'actor/src/diagnostics/message-tracer'
const LOG = 'testkit/src/cluster/message-log'
const TIMELINE = 'troupe/src/entity/timeline/timeline'

const TABLE = [
  ['a released message is held again', TRACER, 'if (isReleased) return false', '', KIT],
  ['a stashed message is recorded twice', TRACER, 'known?.stashedRecord ??', '', KIT],
  [
    'a rejected handler counts as handled',
    TRACER,
    'next.then(returned, failed)',
    'next.then(returned, returned)',
    KIT,
  ],
  [
    'a simulated frame carries the sender',
    LOG,
    'tracer.isSimulated = this.#virtualWait !== undefined',
    '',
    KIT,
  ],
  [
    'an interceptor holds every match',
    LOG,
    'return this.#interceptors.delete(interceptor)',
    'return true',
    KIT,
  ],
  [
    'a simulated link loses the sender',
    'cluster/src/links/inbound-link',
    '(frame as TracedFrame).senders',
    'undefined',
    KIT,
  ],
  ['ticks displace other flows', TIMELINE, ': FLOW + flow', ': FLOW', DEV],
  ['an effect is listed before its cause', TIMELINE, 'add(causeOf(run), at)', '', DEV],
] as const

/** Each removes one rule for recording or intercepting messages. */
export const tracingMutants: readonly Mutant[] = TABLE.map(
  ([name, file, search, replacement, tests]) => ({
    name: `tracing: ${name}`,
    file: `packages/${file}.ts`,
    search,
    replacement,
    tests,
  }),
)
