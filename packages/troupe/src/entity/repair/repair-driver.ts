/**
 * Runs an operator's repair on the entity's node. The repair edits the store directly, so it works even if the state is
 * unreadable or the mailbox is stuck. The entity's actor pauses meanwhile, and then reloads the entity.
 */
import type { Peeked, Row, Write } from '@troupe/persistence'
import { toFailure } from '../../record/failure.ts'
import { busy, type Repair, type Reply } from '../../record/protocol.ts'
import { decodeRecord, encodeRecord, qualified, readable } from '../../record/record.ts'
import {
  claim,
  groupOf,
  type Owner,
  readIndexPage,
  rowPages,
  type StoredEntity,
} from '../stored-entity.ts'
import { Tasks } from '../../record/work/tasks.ts'
import { SEND_ROWS } from '../../record/work/outbox.ts'
import { Reminders } from '../../record/work/reminders.ts'
import { TroupeError } from '../../errors.ts'
import { editWork } from '../../record/work/edit-work.ts'
import { purgeRows } from './purge-rows.ts'
import type { Repaired } from '../../client/repair-reports.ts'
import { DUE_TAG, dueListing } from '../../record/tags.ts'

/** Discards `loaded` and applies the repair. Calls `onPurge` before erasing. Rejects if the store fails. */
export async function repairEntity(
  owner: Owner,
  loaded: StoredEntity | undefined,
  repair: Repair,
  onPurge: () => void,
): Promise<Reply> {
  const { persistence, mayUseRows } = owner.environment
  if (repair.action === 'Purge' && !mayUseRows)
    return busy("the entity's node does not use the store's rows")
  const refusal = loaded && (await setAside(loaded, repair))
  if (refusal !== undefined) return refusal
  const id = qualified(owner.definition.name, owner.id)
  // Try twice, because the discarded entity's last write may still land before the repair's write.
  for (let attempt = 0; attempt < 2; attempt++) {
    const { generation } = await claim(owner)
    const stored = await persistence.peek(id)
    const change =
      repair.action === 'Purge' ? erasure(stored, repair) : await edit(owner, id, stored, repair)
    if (change === undefined) return result({ isApplied: false })
    const fence = generation === undefined ? undefined : { group: groupOf(owner), generation }
    let after = stored.revision
    if (change.removes) {
      after = await purgeRows(owner, { after, fence }, onPurge)
      onPurge()
    }
    const outcome = await persistence.write({
      id,
      epoch: owner.epoch,
      after,
      events: [],
      forgetUpTo: 0,
      fence,
      ...change,
    })
    if (outcome.type === 'Fenced') owner.fenced(outcome.epoch)
    if (outcome.type === 'Refused')
      throw new TroupeError('STATE_REFUSED', `the store refused to change ${id}: ${outcome.reason}`)
    if (outcome.type !== 'Written') continue
    if (change.removes) logOf(owner).warn({}, 'entity purged by an operator')
    return result({ isApplied: true })
  }
  throw new Error(`${id} has another writer`)
}

/**
 * Discards the loaded entity, after giving a running method time to finish. If the method does not finish and the
 * action is `Retry`, returns a failure instead.
 */
async function setAside(entity: StoredEntity, { action }: Repair): Promise<Reply | undefined> {
  const { timers } = entity.owner.environment
  for (let ms = 0; entity.running !== undefined && ms < GRACE_MS; ms += POLL_MS)
    await timers.sleep(POLL_MS)
  if (entity.running !== undefined && action === 'Retry') {
    const { name, startedAt } = entity.running
    const message = `${entity.storeId} has been running ${name} since ${new Date(startedAt).toISOString()}, so nothing was changed; retry when that has ended`
    return toFailure(new TroupeError('REPAIR_REFUSED', message))
  }
  await entity.durable()
  const reason = `an operator is repairing ${entity.storeId}`
  entity.discard(busy(reason))
  entity.running?.interrupt(reason)
  return undefined
}

type Change = Pick<Write, 'state' | 'tags' | 'indexes' | 'dueAt' | 'expiresAt' | 'rows' | 'removes'>

function erasure(stored: Peeked, repair: Repair & { action: 'Purge' }): Change | undefined {
  const isSame = stored.revision > 0 && stored.generation === repair.generation
  return isSame ? { state: null, tags: [], removes: true } : undefined
}

async function edit(
  owner: Owner,
  id: string,
  { state, tags, indexes }: Peeked,
  { action, workId }: Repair & { action: 'Retry' | 'Drop' },
): Promise<Change | undefined> {
  if (state === undefined) return undefined
  const { persistence, timers, hasDueIndex } = owner.environment
  const before = readable(id, () => decodeRecord(state, id))
  const reminders = readable(id, () => new Reminders(before))
  const tasks = readable(id, () => new Tasks(before.taskRows))
  for (const each of [reminders, ...Array.from(tasks.lanes.values(), ({ runs }) => runs)]) {
    for (let page; (page = each.nextPage());) {
      const rows = await readIndexPage(persistence, id, page)
      readable(id, each.read.bind(each, page, ...rows))
    }
  }
  const sendRows: Row[] = []
  if (before.sendRows !== undefined)
    for await (const page of rowPages(persistence, id, SEND_ROWS)) sendRows.push(...page)
  const now = timers.now()
  const edited = readable(id, () =>
    editWork({ record: before, reminders, tasks, sendRows }, action, workId, now),
  )
  if (edited === undefined) return undefined
  const { record, rows, work } = edited
  // Log before the write, because the store may apply it without confirming.
  if (action === 'Drop') logOf(owner).warn({ workId, work }, 'stored work dropped by an operator')
  // An entity without state removes its own record, but only while loaded. So wake such an entity immediately.
  const dueAt = record.state === undefined ? now : edited.dueAt
  const hasReceipts = (record.hasReceipts ?? record.receiptRows) !== undefined
  const ownTags = tags.filter((tag) => tag !== DUE_TAG)
  return {
    state: encodeRecord(record, state.version),
    ...dueListing(dueAt, ownTags, hasDueIndex),
    indexes,
    expiresAt: (hasReceipts || record.data !== undefined) && persistence.hasRows ? now : undefined,
    rows: rows.length > 0 ? rows : undefined,
  }
}

function logOf({ environment, definition, id }: Owner): StoredEntity['log'] {
  return environment.system.log.child({ entity: definition.name, id })
}

function result(repaired: Repaired): Reply {
  return { type: 'Result', value: JSON.stringify(repaired) }
}

const GRACE_MS = 2_000
const POLL_MS = 20
