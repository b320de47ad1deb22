/** Serves query calls, bypassing the entity's mailbox. */
import type { Blame } from '../../crash-guard/guard.ts'
import type { Definition } from '../../api/entity.ts'
import { TroupeError } from '../../errors.ts'
import { boundsOf } from '../../record/data/layout.ts'
import { type Failure, toFailure } from '../../record/failure.ts'
import { busy, type Call, kindOf, type Reply } from '../../record/protocol.ts'
import type { StoredEntity } from '../stored-entity.ts'
import { forbidden } from './access.ts'
import { checkKeptState } from '../kept-state.ts'
import { Frozen } from './frozen.ts'
import { type StreamEnd, streamOf } from '../../record/feed-protocol.ts'
import type { Use } from './reader.ts'
import type { Committed } from '../../record/loaded-record.ts'

/**
 * Checks whether to serve a call as a query. The entity's node decides, not the caller, so that a rolling deploy can
 * turn a method into a query.
 */
export function isQuery({ queries }: Definition, call: Call): boolean {
  if (call.user !== undefined && streamOf(call.method) !== undefined) return true
  return queries.size > 0 && queries.has(call.method) && kindOf(call) !== 'Send'
}

/** Runs a query on the durable state, usually synchronously. */
export function serveQuery(entity: StoredEntity, call: Call): Reply | Promise<Reply> {
  const { environment, reader, inbox } = entity.owner
  if (call.isSetup === true) {
    inbox.isCalledBySetup = true
    entity.owner.plan()
  }
  checkKeptState(entity)
  const stream = streamOf(call.method)
  const execution = {
    entity: entity.storeId,
    name: stream ?? call.method,
    attemptId: call.key?.id ?? `${call.caller}.${call.sequence}`,
    isRetry: false,
    user: call.user === undefined ? undefined : new Frozen(call.user),
  }
  const answer = (values: readonly unknown[]): Reply | Promise<Reply> => {
    const { committed, failure } = entity
    if (failure !== undefined) return failure
    if (committed === undefined) return entity.durable().then(() => answer(values))
    // While this node is fenced, a new owner may have changed the state.
    if (environment.cluster.isFenced) return busy('the node has no lease')
    const use: Use = { ...execution, values }
    if (!reader.allows(use, committed.state)) return toFailure(forbidden(use.name))
    if (stream === undefined) return reader.evaluate(use, committed.state).outcome
    return { type: 'Result', value: JSON.stringify(endOf(committed, stream)) }
  }
  const run = (): Reply | Promise<Reply> => {
    try {
      const values = reader.validateInTime(execution, call.args)
      return values instanceof Promise ? values.then(answer, toFailure) : answer(values)
    } catch (error) {
      return toFailure(error)
    }
  }
  const blame = call.isRetry ? environment.guard.blame(execution) : undefined
  return blame?.then((found) => (found ? endsNode(execution, found) : run())) ?? run()
}

export function endOf({ data }: Committed, stream: string): StreamEnd {
  return { era: data?.era, ...boundsOf(data, stream) }
}

export function endsNode(
  { name, entity }: Pick<Use, 'name' | 'entity'>,
  { reason }: Blame,
): Failure {
  const message = `${name} of ${entity} is not run again, because an earlier attempt ${reason}; the entity is unchanged. Fix the method, or move long computations to a worker thread`
  return toFailure(new TroupeError('CALL_ENDS_NODE', message))
}
