import type { Mutant } from './mutant.ts'

const at = (file: string): string => `packages/sharding/src/delivery/${file}.ts`
const protocol = ['packages/sharding/src/delivery']
const cluster = ['test/sharding/reliable-delivery.test']
const simulations = ['test/simulation/reliable-entities.test']
const onDisk = "every message that a sender's durable queue confirmed as stored reaches its"
const once = 'without link failures or crashes, every message reaches its entity once and'

/** Reliable delivery to entities. */
export const deliveryMutants: readonly Mutant[] = [
  {
    name: 'nobody reminds a silent entity',
    file: at('outbox'),
    search: 'now - stream.silentSince >= stream.pauseMs',
    replacement: 'now - stream.silentSince >= 1e9',
    tests: protocol,
  },
  {
    name: 'what was sent to an entity and is not confirmed counts as confirmed for its successor',
    file: at('outbox'),
    search: 'const previousSeqNr = letters[stream.sent - 1]?.seqNr ?? 0',
    replacement: 'const previousSeqNr = 0',
    tests: simulations,
    simulation: onDisk,
  },
  {
    name: 'a new entity begins with whatever comes first',
    file: at('inbox'),
    search: 'if (previousSeqNr <= this.#receivedSeqNr && ',
    replacement: 'if ((this.#receivedSeqNr === 0 || previousSeqNr <= this.#receivedSeqNr) && ',
    tests: protocol,
  },
  {
    name: 'an entity that fails with every message gets it again at once',
    file: at('inbox'),
    search:
      '    this.#receivedSeqNr = this.#confirmedSeqNr\n    this.#resendRequestedAfter = this.#receivedSeqNr\n',
    replacement: '    this.#receivedSeqNr = this.#confirmedSeqNr\n',
    tests: protocol,
  },
  {
    name: 'everyone who asks gets everything again, though it is on its way',
    file: at('outbox'),
    search: ' && stream.letters[0]?.seqNr !== stream.resentFrom) {',
    replacement: ') {',
    tests: protocol,
  },
  {
    name: 'an entity that has just begun gets at once what its predecessor may have confirmed',
    file: at('outbox'),
    search:
      'if (resendAfterSeqNr === 0) stream.emptyReportedAt ??= now\n      else rewindForResend',
    replacement: 'rewindForResend',
    tests: protocol,
  },
  {
    name: 'an entity that ends takes along what it was sent',
    file: at('sharding-consumer-controller'),
    search: 'sendAcks(sender, sender.inbox.onEntityStopped())',
    replacement: 'sender.inbox.onEntityStopped()',
    tests: cluster,
  },
  {
    name: 'what an entity confirms with its last message is done again',
    file: at('sharding-consumer-controller'),
    search: '    this.#onConfirmed((message as Confirmed).seqNr)\n',
    replacement:
      '    void Promise.resolve().then(() => this.isTerminated || this.#onConfirmed((message as Confirmed).seqNr))\n',
    tests: simulations,
    simulation: once,
  },
  {
    name: 'a consumer that has started again is left alone with what it had not confirmed',
    file: at('sharding-consumer-controller'),
    search: '    for (const { inbox } of this.#senders.values()) inbox.discardUnconfirmed()\n',
    replacement: '',
    tests: cluster,
  },
  {
    name: 'a node leaves without waiting for what it has sent reliably',
    file: at('sharding-producer-controller'),
    search: 'isOut ? 1 : timeoutMs * DRAIN_SHARE',
    replacement: 'DRAIN_SHARE',
    tests: cluster,
  },
  {
    name: 'others take the place of the producer that was asked',
    file: at('sharding-producer-controller'),
    search: 'size + (isRoomKept ? 1 : 0) >= bufferMax',
    replacement: 'size >= bufferMax',
    tests: cluster,
  },
]
