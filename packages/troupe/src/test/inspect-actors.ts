import { inspected } from '../client/actor-reports.ts'
import { TroupeError } from '../errors.ts'
import { actorGroups, actorsReport } from '../node/actor-tools.ts'
import type { Backend } from './backend.ts'

/** Inspects actors by reading the nodes directly, which also works during a partition. */
export async function inspectActors(
  { machines }: Backend,
  name: string,
  id?: string,
): Promise<unknown> {
  const slash = name.indexOf('/')
  if (id === undefined && slash >= 0 && !machines.some(({ node }) => node?.shards.has(name))) {
    const parts = [name.slice(0, slash), name.slice(slash + 1)].map((each) => JSON.stringify(each))
    const message = `inspect takes the type and the id as two arguments: inspect(${parts.join(', ')})`
    throw new TroupeError('UNKNOWN_ENTITY', message)
  }
  const answers = machines.flatMap(({ node }) =>
    node ? { name: node.name, state: 'up' as const, answer: actorGroups(node, { name, id }) } : [],
  )
  if (answers.length === 0) throw new TroupeError('NODE_STOPPED', 'all nodes are down; restart one')
  const result = inspected(actorsReport(answers, { name, id }), name, id)
  return Array.isArray(result) ? result : { ...NOTHING_STORED, ...result }
}

/** Defaults for the storage fields of an `Inspection`. A persistent actor reports its own `isStored`. */
const NOTHING_STORED = {
  isStored: false,
  stateBytes: 0,
  reminders: [],
  reminderCount: 0,
  outbox: [],
  outboxCount: 0,
}
