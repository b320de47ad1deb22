import type { Mutant } from './mutant.ts'

const QUEUE = 'auctioneer/auction-queue'
const AUCTIONEER = 'auctioneer/auctioneer-entity'
const MACHINE = 'auctioneer/auction-machine'
const INDEX = 'serve-index/serve-index-actor'

function tested(name: string, file: string, search: string, replacement: string): Mutant {
  return {
    name: `auctions: ${name}`,
    file: `apps/ad-server/src/actors/${file}.ts`,
    search,
    replacement,
    tests: ['test/apps/ad-server-many-sites.test'],
  }
}

function simulated(...mutant: Parameters<typeof tested>): Mutant {
  return {
    ...tested(...mutant),
    tests: ['test/simulation/ad-auctions.test'],
    simulation: "each node's serve index catches up with catalog edits despite late bids",
  }
}

/** How a node's auctioneers take turns, and how its index removes ads in batches. */
export const auctionMutants: readonly Mutant[] = [
  simulated(
    'the end of a turn starts no other',
    QUEUE,
    'set.delete(auctioneer)\n    this.#startNext()',
    'set.delete(auctioneer)',
  ),
  simulated('a change during a turn gets no auction', MACHINE, 'this.#due || pass ?', 'pass ?'),
  simulated('a large site gets no second turn', MACHINE, 'this.#due || pass ?', 'this.#due ?'),
  simulated(
    'an auction with a late bid is not repeated',
    AUCTIONEER,
    'if (!bids.isFinal) reauctionIn(retryMs)',
    '',
  ),
  tested(
    'ads stay removed after a pause that the auctioneer missed',
    AUCTIONEER,
    'if (parts.catalog.allows(entity.id, slot, view))',
    'if (false)',
  ),
  tested('all sites run at once', QUEUE, ' || this.#running.size >= RUNNING_MAX', ''),
  tested(
    'a stopped auctioneer keeps its turn',
    AUCTIONEER,
    '() => parts.auctions.leave(self),',
    '',
  ),
  tested('an auction undoes a lowered bid', AUCTIONEER, 'cpmMicros < candidate.cpmMicros', 'false'),
  tested(
    'a removal ends after its first batch',
    INDEX,
    'namespaces: namespaces.slice(BATCH_SLOTS)',
    'namespaces: []',
  ),
  tested(
    'a removal skips a slot between batches',
    INDEX,
    'namespaces: namespaces.slice(BATCH_SLOTS)',
    'namespaces: namespaces.slice(BATCH_SLOTS + 1)',
  ),
  tested(
    'a removal is confirmed without a majority',
    INDEX,
    'replica.write(namespace, bucket, plan, consistency)',
    'replica.write(namespace, bucket, plan)',
  ),
]
