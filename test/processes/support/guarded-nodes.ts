import { randomUUID } from 'node:crypto'
import { pino } from 'pino'
import { join } from 'node:path'
import { defineApp, entity } from 'troupe'
import type { Execution } from '../../../packages/troupe/src/crash-guard/guard.ts'
import { startNode } from '../../../packages/troupe/src/node/start.ts'
import { root } from '../../repo/repository.ts'
import { program } from './troupe-command.ts'

const report = entity('report', { state: 0, methods: { get: (self) => self.state } })

export function execution(attemptId: string = randomUUID()): Execution {
  return { entity: 'report|annual', name: 'render', attemptId, isRetry: true }
}

/** A node in this process, which runs from the sources. It forms a cluster of its own. */
export function localNode(store: string) {
  return startNode(defineApp({ name: 'reports', entities: { report } }), {
    store,
    name: 'local',
    cluster: { seeds: [] },
    logger: pino({ level: 'silent' }),
  })
}

/** A process that runs a scenario of guarded-node.mjs, from the built packages. */
export function guardedProcess(store: string, scenario: string, attempt: 'first' | 'retry') {
  const call = execution()
  const file = join(root, 'test/processes/support/guarded-node.mjs')
  const child = program(root, [process.execPath, file, store, scenario, call.attemptId, attempt])
  return { ...child, call, [Symbol.asyncDispose]: async () => void (await child.stop('SIGKILL')) }
}

/** The error lines in the output of a node. */
export function errorsIn(output: string): unknown[] {
  const lines = output.split('\n').filter((line) => line.startsWith('{"level":50'))
  return lines.map((line) => JSON.parse(line))
}
