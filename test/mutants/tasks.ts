import type { Mutant } from './mutant.ts'

const at = (file: string): string => `packages/troupe/src/${file}.ts`
const tests = ['test/troupe/app/tasks.test']
const transitions = ['packages/troupe/src/record/work/stored-task.test']
const driver = at('entity/tasks/task-driver')

/** Which attempt of a task may run and commit. */
export const taskMutants: readonly Mutant[] = [
  {
    name: 'a cancelled or replaced task goes on committing',
    file: at('record/work/tasks'),
    search: '    if (replaced !== undefined) this.ended.push(replaced)\n',
    replacement: '',
    tests,
  },
  {
    name: 'a task commits until its cancel is durable',
    file: at('entity/transaction'),
    search: '    if (this.#isDeleted || this.#tasks !== undefined) owner.planTasks(entity)\n',
    replacement: '',
    tests,
  },
  {
    name: 'a task outlives the deletion of its entity',
    file: at('record/loaded-record'),
    search: '    this.#tasks?.clear()\n',
    replacement: '',
    tests,
  },
  {
    name: 'a task that has ended queues further commits',
    file: at('entity/tasks/task-attempt'),
    search: '        this.#checkOpen()\n        this.pending++\n',
    replacement: '        this.pending++\n',
    tests,
  },
  {
    name: 'a task that has ended makes further calls',
    file: at('entity/tasks/task-attempt'),
    search: '    this.#checkOpen()\n    const { caller }',
    replacement: '    const { caller }',
    tests,
  },
  {
    name: 'a commit is applied although its task ended while it ran',
    file: at('entity/tasks/run-commit'),
    search: 'if (attempt.hasEnded) {',
    replacement: 'if (false) {',
    tests,
  },
  {
    name: 'a task goes on after a write of unknown outcome, a repair or a fence',
    file: driver,
    search: '    for (const task of this.#attempts.keys()) this.#end(task, reason)\n',
    replacement: '',
    tests,
  },
  {
    name: 'a commit of a task that may be stored is reported as not applied',
    file: at('record/work/tasks'),
    search: 'this.writes > writes && !this.#isAnswered',
    replacement: 'this.writes > writes && !this.#isAnswered && false',
    tests,
  },
  {
    name: 'a task runs before its attempt is durable',
    file: driver,
    search: 'isFinal } = attempt\n    await entity.durable()\n',
    replacement: 'isFinal } = attempt\n    await Promise.resolve()\n',
    tests,
  },
  {
    name: 'a task keeps the number of its attempt after a failover',
    file: at('record/work/stored-task'),
    search: '(task.attempt ?? 0) + Number(!isExhausted(task, attempts))',
    replacement: '(task.spent ?? 0) + Number(!isExhausted(task, attempts))',
    tests,
  },
  {
    name: 'a crashing task that lives for 30 s keeps a short pause',
    file: at('record/work/stored-task'),
    search: 'spacingMs * share - livedMs',
    replacement: '0',
    tests: transitions,
  },
  {
    name: 'a crashing task is not forgiven after an hour',
    file: at('record/work/stored-task'),
    search: 'livedMs >= HEALTHY_MS ? 0 : ',
    replacement: '',
    tests: transitions,
  },
  {
    name: 'a crashing task is not listed as failing',
    file: at('record/work/work-items'),
    search: 'isCrashing ? streakOf(task) : 0',
    replacement: '0',
    tests,
  },
  {
    name: 'a crashing task counts as healthy after a minute',
    file: at('record/work/work-items'),
    search: 'lastError === CRASHED',
    replacement: 'false',
    tests,
  },
  {
    name: 'a failing or crashing task loses its mark at a reload',
    file: at('record/work/tasks'),
    search: 'summary?.failingUntil ?? 0',
    replacement: '0',
    tests,
  },
  {
    name: 'the commits of a crashing task do not shorten its pause',
    file: driver,
    search: ', lane.committedAt)',
    replacement: ')',
    tests,
  },
  {
    name: 'a running task leaves no lease for the next owner',
    file: at('record/work/tasks'),
    search: 'this.needsLease ? this.#leaseEndsAt : Infinity)',
    replacement: 'Infinity)',
    tests,
  },
  {
    name: 'an entity is passivated while its task runs',
    file: 'packages/sharding/src/region/entity-host.ts',
    search: '      if (cell.intake?.hasWork === true) continue\n',
    replacement: '',
    tests,
  },
]
