import type { Mutant } from './mutant.ts'

const timers = 'packages/actor/src/runtime/timers/actor-timers.ts'
const wheel = 'packages/actor/src/platform/timer-wheel.ts'
const silence = 'packages/actor/src/runtime/timers/receive-timeout.ts'
const facilities = 'packages/actor/src/runtime/cell/actor-cell.ts'
const ofActors = ['test/actor/timers.test', 'test/actor/timers-over', 'test/actor/edge-cases']
const ofWheel = ['src/platform/timer-wheel']

/** Timers of actors, the wheel they lie in, and receive timeouts. */
export const timeMutants: readonly Mutant[] = [
  {
    name: 'a timer that was cancelled delivers what waits in the mailbox',
    file: timers,
    search: '  if (currentTimer(cell, timer.key) !== timer) return undefined\n',
    replacement: '',
    tests: ofActors,
  },
  {
    name: 'a single timer stays active after it has delivered',
    file: timers,
    search: '    removeTimer(this.cell, this.key)\n',
    replacement: '',
    tests: ofActors,
  },
  {
    name: 'ticks of a fixed delay pile up in the mailbox',
    file: timers,
    search: '    if (this.#isQueued) return\n',
    replacement: '',
    tests: ofActors,
  },
  {
    name: 'a fixed delay ticks once only while the actor is busy',
    file: timers,
    search: '    this.#isQueued = false\n',
    replacement: '',
    tests: ofActors,
  },
  {
    name: 'a fixed rate leaves out what it missed',
    file: timers,
    search: '} while (this.#dueAt <= now)',
    replacement: '} while (this.#dueAt === -1)',
    tests: ofActors,
  },
  {
    name: 'a timer that is started again leaves the old one running',
    file: timers,
    search: '  if (replaced !== undefined) unschedule(cell, replaced)\n',
    replacement: '',
    tests: ofActors,
  },
  {
    name: 'one of several timers is not cancelled at the end of its actor',
    file: timers,
    search: '  else for (const timer of timers.values()) unschedule(cell, timer)\n',
    replacement: '',
    tests: [...ofActors, 'test/actor/guardian'],
  },
  {
    name: 'a cancelled timer stays in the wheel',
    file: timers,
    search: '  removeTimer(cell, key)\n  unschedule(cell, timer)\n',
    replacement: '  removeTimer(cell, key)\n',
    tests: ofActors,
  },
  {
    name: 'the wheel fires a tick early',
    file: wheel,
    search: 'if (leftMs <= 0) due.push(task)',
    replacement: 'if (leftMs <= TICK_MS) due.push(task)',
    tests: ofWheel,
  },
  {
    name: 'the wheel forgets those behind one that throws',
    file: wheel,
    search: '      while (end.next !== end) this.#deferToNextTick(end.next, now)\n',
    replacement: '',
    tests: ofWheel,
  },
  {
    name: 'a timer that is started again at once fires for both starts',
    file: wheel,
    search: 'if (task.slot === place)',
    replacement: 'if (task.slot >= 0)',
    tests: ofWheel,
  },
  {
    name: 'the wheel stops when it looked in vain',
    file: wheel,
    search: '      this.#armForNext()\n',
    replacement: '',
    tests: ofWheel,
  },
  {
    name: 'the wheel fires in any order what is due together',
    file: wheel,
    search: '    due.sort((a, b) => (a.deadlineMs - b.deadlineMs) | 0)\n',
    replacement: '    due.reverse()\n',
    tests: ofWheel,
  },
  {
    name: 'a receive timeout comes although something was heard meanwhile',
    file: silence,
    search: 'return this.#resetCount === resetCount',
    replacement: 'return resetCount !== undefined',
    tests: ['test/actor/receive-timeout'],
  },
  {
    name: 'a receive timeout waits anew after messages it should ignore',
    file: silence,
    search: 'this.#isLastMessageIgnored = this.#ignoresMessage?.(message) === true',
    replacement: 'this.#isLastMessageIgnored = false',
    tests: ['test/actor/receive-timeout'],
  },
  {
    name: 'a receive timeout begins again at the last signal',
    file: silence,
    search: '    if (this.#isCanceled) return\n',
    replacement: '',
    tests: ['test/actor/receive-timeout'],
  },
  {
    name: 'a receive timeout that is replaced goes on',
    file: facilities,
    search: '  extras.receiveTimeout?.cancel()\n',
    replacement: '',
    tests: ['test/actor/receive-timeout'],
  },
  {
    name: 'each receive timeout that is set stands around the one before',
    file: 'packages/actor/src/runtime/cell/handler-wrappers.ts',
    search: '    extras.unwrapped = unwrapped\n',
    replacement: '',
    tests: ['test/actor/receive-timeout'],
  },
  {
    name: 'a receive timeout that a handler sets does not hear of messages',
    file: 'packages/actor/src/runtime/cell/handler-wrappers.ts',
    search:
      '  installHandlers(cell, onMessage, onSignal)\n}\n\n/** Builds the wrapped message handler',
    replacement: '  void [onMessage, onSignal]\n}\n\n/** Builds the wrapped message handler',
    tests: ['test/actor/receive-timeout'],
  },
]
