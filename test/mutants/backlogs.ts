import type { Mutant } from './mutant.ts'

const at = (name: string): string => `packages/sharding/src/region/${name}.ts`
const failing = { tests: ['test/sharding/failing-entities'] }
const simulated = { tests: ['test/simulation/app-messages'], simulation: 'once and in order' }

/** The backlog of a sharded actor that throws, cannot start, or has a slow resource. */
export const backlogMutants: readonly Mutant[] = [
  {
    name: 'backlog: a throw drops the mailbox',
    file: at('entity-host'),
    search: 'if (failure === undefined || failure.isSupervised) return',
    replacement: 'if (failure === undefined || !failure.isSupervised) return',
    ...simulated,
  },
  {
    name: 'backlog: a supervisor that gives up keeps the mailbox',
    file: at('entity-host'),
    search: ' || failure.isSupervised',
    replacement: '',
    ...failing,
  },
  {
    name: 'backlog: tells get one more start',
    file: at('restart-backoff'),
    search: 'const STARTS = 5',
    replacement: 'const STARTS = 2',
    ...simulated,
  },
  {
    name: 'backlog: a tell during the pause overtakes the waiting ones',
    file: at('parked-work'),
    search: 'parked.work.push(envelope)',
    replacement: "parked.work[restMs === Infinity ? 'unshift' : 'push'](envelope)",
    ...simulated,
  },
  {
    name: 'backlog: a failed start counts as progress',
    file: at('graceful-stop'),
    search: 'backlog.length !== this.#cell.routedCount',
    replacement: 'true',
    ...failing,
  },
  {
    name: 'backlog: an overflow counts as progress',
    file: at('entity-cell'),
    search: 'if (isRoutedById(entry)) this.routedCount--',
    replacement: 'void entry',
    ...failing,
  },
  {
    name: 'backlog: an ask waits for the pause',
    file: at('entity-host'),
    search: '!isPaused || isAsk(message)',
    replacement: '!isPaused',
    ...failing,
  },
  {
    name: 'backlog: the last node does not wait for a restart',
    file: at('entity-host'),
    search: ' || this.#parkedWork.backoffs.size > 0',
    replacement: '',
    ...failing,
  },
  {
    name: 'backlog: a failed entity is not restarted in a stopping shard',
    file: at('entity-host'),
    search: 'if (mustGoOn && ',
    replacement: 'if (!mustGoOn && mustGoOn && ',
    ...failing,
  },
  {
    name: 'backlog: a leave does not wait for a resource',
    file: at('graceful-leave'),
    search: "this.#stage === 'HandingOver' && facts.hasClosingResources",
    replacement: 'false',
    ...simulated,
  },
  {
    name: 'backlog: the shutdown goes on while a backlog moves',
    file: at('region-actor'),
    search: 'this.#leaveRequest?.onDelay()',
    replacement: '',
    ...failing,
  },
  {
    name: 'backlog: a leaving node drops its buffers',
    file: at('region-actor'),
    search: 'this.#perform(this.#region.forwardBuffered(peer, isOwnAsk))',
    replacement: 'void peer',
    ...failing,
  },
  {
    name: 'backlog: a leaving node drops its buffer for a singleton',
    file: 'packages/cluster/src/singleton/singleton-proxy-actor.ts',
    search: ' && this.#relayToSuccessor()',
    replacement: ' && false',
    tests: ['test/cluster/singleton-handover'],
  },
]
