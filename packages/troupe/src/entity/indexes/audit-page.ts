/** Compares stored index entries and tags with what the running code computes, and has those that differ renewed. */
import type { Peeked } from '@troupe/persistence'
import type { Definition } from '../../api/entity.ts'
import type { Execution } from '../../crash-guard/guard.ts'
import { entriesOf } from '../../record/index-entries.ts'
import type { Upgraded } from '../../record/loaded-record.ts'
import type { Reply } from '../../record/protocol.ts'
import { qualified, unqualified } from '../../record/record.ts'
import { tagsOf } from '../../record/tags.ts'
import type { Environment } from '../environment.ts'
import { ALL_INDEXES, indexingOf } from '../rewrite.ts'
import { upgraderOf } from '../upgrade.ts'
import { FILL_VISIT_MS } from './index-filler.ts'

/** `Skipped`: the running code cannot compute the entries. `Failed`: a later attempt may succeed. */
export type Outcome = 'Current' | 'Renewed' | 'Skipped' | 'Failed'

/** Audits small entities together, so that they share statements, and large ones one at a time, to bound memory. */
export async function auditPage(
  environment: Environment,
  definition: Definition,
  ids: readonly string[],
): Promise<Outcome[]> {
  const { persistence, timers } = environment
  const peeks: Promise<Peeked | undefined>[] = []
  for (const id of ids) {
    // A folder store returns whole states at once. This wait lets a large one be dropped before the next is read.
    await timers.pace()
    peeks.push(persistence.peek(id, SMALL_BYTES).then(ifSmall, () => undefined))
  }
  const small = await Promise.all(peeks)
  // A function that ends a node stops the whole audit. With a blame for each entity, each would end another node.
  const execution = indexingOf(definition, qualified(definition.name, '(audit)'))
  if ((await environment.guard.blame(execution)) !== undefined) return ids.map(() => 'Failed')
  const audit = (entity: string, peeked: Peeked | undefined): Promise<Outcome> =>
    auditEntity(environment, definition, execution, entity, peeked).catch(() => 'Failed')
  const outcomes = await Promise.all(ids.flatMap((id, i) => (small[i] ? audit(id, small[i]) : [])))
  for (const id of ids.filter((_, i) => !small[i])) outcomes.push(await audit(id, undefined))
  return outcomes
}

/** Every entity has its type as a tag, so no tags mean that the store has left them out. */
function ifSmall(peeked: Peeked): Peeked | undefined {
  const { state, tags } = peeked
  return state && state.bytes.length < SMALL_BYTES && tags.length > 0 ? peeked : undefined
}

async function auditEntity(
  environment: Environment,
  definition: Definition,
  execution: Execution,
  storeId: string,
  peeked: Peeked | undefined,
): Promise<Outcome> {
  const { caller, guard, persistence, timers } = environment
  const stored = peeked ?? (await persistence.peek(storeId))
  if (stored.state === undefined) return 'Current'
  const [blame, upgrade] = await Promise.all([
    guard.blame({ ...execution, entity: storeId }),
    upgraderOf(environment, definition, stored.state, storeId),
  ])
  if (blame !== undefined) return 'Skipped'
  await timers.pace()
  try {
    const record = upgrade()
    if (guard.run(execution, () => agrees(definition, record, stored))) return 'Current'
  } catch {
    return 'Skipped'
  }
  const { type, id } = unqualified(storeId)
  const reply = await caller
    .ref(type, id)
    .ask<Reply>(
      (replyTo) => ({ type: 'Index', index: ALL_INDEXES, storesMigration: false, replyTo }),
      { timeoutMs: FILL_VISIT_MS },
    )
  return reply.type === 'Retry' ? 'Failed' : reply.type === 'Failure' ? 'Skipped' : 'Renewed'
}

/** Throws if an index or tag function fails. An index that lacks the entity is left to its fill. */
function agrees(definition: Definition, record: Upgraded, { indexes, tags }: Peeked): boolean {
  if (record.state === undefined) return true
  let isSame = true
  for (const { index, key, error } of entriesOf(definition, record.state) ?? []) {
    if (error !== undefined) throw error
    if (indexes?.some((entry) => entry.index === index && (entry.key ?? undefined) !== key))
      isSame = false
  }
  const prefix = qualified(definition.name, '')
  const own = new Set(tags.filter((tag) => tag.startsWith(prefix)))
  const computed = tagsOf(definition, record.decoded).slice(1)
  return isSame && own.size === computed.length && computed.every((tag) => own.has(tag))
}

const SMALL_BYTES = 32 * 1024
