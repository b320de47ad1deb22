import type { Mutant } from './mutant.ts'

function simulated(name: string, file: string, search: string, replacement: string): Mutant {
  return {
    name: `serving thread: ${name}`,
    file: `apps/ad-server/src/serving/${file}.ts`,
    search,
    replacement,
    tests: ['test/simulation/ad-threads.test'],
    simulation: 'two serving threads charge for every ad they serve, and serve no',
  }
}

function tested(...mutant: Parameters<typeof simulated>): Mutant {
  const { simulation: _, ...rest } = simulated(...mutant)
  return { ...rest, tests: ['apps/ad-server/src/serving'] }
}

const [RING, PATH, FEED] = ['thread/ad-ring', 'thread/thread-path', 'thread/thread-feed']
const CELLS = 'leases/lease-cells'

/** The protocol between the ad server's main thread and its serving thread. */
export const servingThreadMutants: readonly Mutant[] = [
  simulated('a running decision is not awaited', RING, '(this.step + 1) & ~1', 'this.step & ~1'),
  simulated(
    'the step is read after the ring',
    RING,
    'this.#bookedStep = step',
    'this.#bookedStep = this.step',
  ),
  simulated('a killed decision never ends', FEED, 'serving.parts.ring.endDecision()', ''),
  simulated(
    'steps do not wrap around',
    RING,
    '((this.#bookedStep - step) | 0) >= 0',
    'this.#bookedStep >= step',
  ),
  simulated('a full ring is overwritten', PATH, ' || !ring.hasRoom(request.slots.length)', ''),
  simulated('a stall does not stop it', PATH, 'this.isStalled(at.monotonicMs) || ', ''),
  simulated('a decision skips waiting updates', PATH, '      this.currentTable()\n', ''),
  simulated('a closed lease can still pay', 'leases/lease', 'this.#cells.withdraw(block) && ', ''),
  simulated('a final report does not wait', CELLS, 'return !this.#cells.has(lease)', 'return true'),
  simulated(
    'a payment overwrites another',
    CELLS,
    'Atomics.compareExchange(leftMicros, oldest, oldestLeft, oldestLeft - micros) === oldestLeft',
    'Atomics.store(leftMicros, oldest, oldestLeft - micros) >= 0n',
  ),
  simulated(
    'removed ids are freed at once',
    'node-serving',
    'this.parts.ring.afterDecisions(free)',
    'free()',
  ),
  simulated(
    'a paused campaign stays in its rows',
    'table/serve-table',
    '!ad || !admits(slot.place, ad, category, rows[at + Row.cpmMicros] as number)',
    '!ad',
  ),
  simulated(
    'a resumed campaign does not return',
    FEED,
    'edited.has(view.campaignId)',
    'edited.has(view.creativeId)',
  ),
  tested(
    'a new campaign inherits a lease',
    'node-serving',
    'this.#cells.withdrawAll(table.campaigns.get(campaignId)?.index as number)',
    'void campaignId',
  ),
]
