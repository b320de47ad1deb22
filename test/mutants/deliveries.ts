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
    search: 'now - stream.heardAt >= stream.pauseMs',
    replacement: 'now - stream.heardAt >= 1e9',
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
    search: 'if (previousSeqNr <= this.#received && ',
    replacement: 'if ((this.#received === 0 || previousSeqNr <= this.#received) && ',
    tests: protocol,
  },
  {
    name: 'an entity that fails with every message gets it again at once',
    file: at('inbox'),
    search: '    this.#received = this.#confirmed\n    this.#askedAfter = this.#received\n',
    replacement: '    this.#received = this.#confirmed\n',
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
    search: 'if (resendAfterSeqNr === 0) stream.begunAt ??= now\n      else takeBack',
    replacement: 'takeBack',
    tests: protocol,
  },
  {
    name: 'an entity that ends takes along what it was sent',
    file: at('sharding-consumer-controller'),
    search: 'tellProducer(sender, sender.inbox.ended())',
    replacement: 'sender.inbox.ended()',
    tests: cluster,
  },
  {
    name: 'what an entity confirms with its last message is done again',
    file: at('sharding-consumer-controller'),
    search: '    this.#confirmed((message as Confirmed).seqNr)\n',
    replacement:
      '    void Promise.resolve().then(() => this.isTerminated || this.#confirmed((message as Confirmed).seqNr))\n',
    tests: simulations,
    simulation: once,
  },
  {
    name: 'a consumer that has started again is left alone with what it had not confirmed',
    file: at('sharding-consumer-controller'),
    search: '    for (const { inbox } of this.#senders.values()) inbox.interrupted()\n',
    replacement: '',
    tests: cluster,
  },
  {
    name: 'a node leaves without waiting for what it has sent reliably',
    file: at('sharding-producer-controller'),
    search: 'isOut ? 1 : timeoutMs * PATIENCE',
    replacement: 'PATIENCE',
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
