/** The app of `app-data.ts`. Release 2 adds an index. */
import { defineApp, entity, type NodeContext } from 'troupe'
import { INDEXES, INITIAL_STATE } from './app-data-model.ts'
import { type Outside, type Step, transact } from './app-data-steps.ts'
import { ATTEMPTS, TIMEOUT_MS } from './app-data-tasks.ts'

export type Release = 1 | 2

export function releaseOf(release: Release, outsideOf: (node: NodeContext) => Outside) {
  const box = entity('box', {
    state: INITIAL_STATE,
    deps: {} as { outside: Outside },
    collections: { item: '', items: '' },
    streams: { log: '', logs: '' },
    indexes: release === 1 ? { byColor: INDEXES.byColor } : INDEXES,
    // Longer than a failover, so that a method can go on after it.
    methodTimeout: '50s',
    methods: {
      run: (self, op: number, steps: readonly Step[]) => transact(self, `call ${op}`, steps),
    },
    tasks: {
      patient: { run: (task) => task.deps.outside.tasks.run('patient', task) },
      limited: {
        attempts: ATTEMPTS,
        timeout: TIMEOUT_MS,
        concurrency: 2,
        run: (task) => task.deps.outside.tasks.run('limited', task),
        failed: (self, error, key) => self.deps.outside.tasks.failed(self, error, key),
      },
    },
  })
  return defineApp({ name: 'data', entities: { box }, deps: { outside: outsideOf } })
}
