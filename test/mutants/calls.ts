import type { Mutant } from './mutant.ts'

/** A mutant of a pure machine of `entity()`, which the test beside that machine must kill. */
function mutant(
  name: string,
  machine: string,
  search: string,
  replacement = '',
  tested = machine,
): Mutant {
  const path = `packages/troupe/src/${machine}`
  return {
    name: `entity(): ${name}`,
    file: `${path}.ts`,
    search,
    replacement,
    tests: [`packages/troupe/src/${tested}.test`],
  }
}

/** A call changes its entity at most once, and stored work runs once and in order. */
export const callMutants: readonly Mutant[] = [
  mutant(
    'receipts: an incomplete filter is used',
    'record/history/receipt-rows',
    'this.#unscanned === undefined && !this.#filter',
    '!this.#filter',
  ),
  mutant(
    'receipts: a scan ends after its first page',
    'record/history/receipt-rows',
    'isLastPage ? undefined :',
    'true ? undefined :',
  ),
  mutant(
    'receipts: a new receipt is missing in the filter',
    'record/history/receipt-rows',
    'this.#filter.add(row)',
  ),
  mutant(
    'receipts: a scan cuts an id at its last slash',
    'record/history/receipt-rows',
    "key.indexOf('/', EXPIRIES.from.length)",
    "key.lastIndexOf('/')",
  ),
  mutant(
    'receipts: a renewed filter counts as complete',
    'record/history/receipt-rows',
    '/ 2) this.#resetFilter()',
    '/ 2) this.#filter = new IdFilter()',
  ),
  mutant(
    'receipts: the filter looks only at its last layer',
    'record/history/id-filter',
    'this.#layers.some(',
    'this.#layers.slice(-1).some(',
  ),
  mutant(
    'receipts: a late copy of an acknowledged call runs',
    'record/history/call-history',
    'this.#clients?.isAcknowledged(key.id)',
    'false',
  ),
  mutant(
    'receipts: forgotten is not raised over client sessions',
    'record/history/call-history',
    'if (!this.#clients?.bytes) return forgotten',
    'return forgotten',
  ),
  mutant(
    'receipts: the result at the floor is dropped',
    'record/history/client-sessions',
    'result[0] >= floor',
    'result[0] > floor',
    'record/history/call-history',
  ),
  mutant(
    'receipts: a session ends with its first call',
    'record/history/client-sessions',
    'Math.max(session.until, until)',
    'session.until || until',
    'record/history/call-history',
  ),
  mutant(
    'receipts: a full session drops a receipt',
    'record/history/client-sessions',
    'BYTES_MAX) return false',
    'BYTES_MAX) return true',
    'record/history/call-history',
  ),
  mutant(
    'receipts: an open call is acknowledged',
    'client/call-ids',
    'const [floor = sequence] = open',
    'const floor = sequence',
  ),
  mutant(
    'receipts: an aborted call is acknowledged',
    'client/call-ids',
    '!isReply(error) &&',
    'false &&',
  ),
  mutant(
    'the refusal of a retry is not stored',
    'record/history/conclusion',
    "(reply.type === 'Failure' || isSmall)",
    "reply.type !== 'Failure' && isSmall",
  ),
  mutant(
    'the key of a client attempt is not checked',
    'record/history/call-history',
    'const earlier = own ?? ',
    'const earlier = ',
  ),
  mutant(
    'an idempotency key forgets a run that only made nested calls',
    'record/history/call-history',
    'this.#isFirstResult(call, reply, now)',
    'reach === undefined && this.#isFirstResult(call, reply, now)',
  ),
  mutant(
    'a reply that is not stored passes for final',
    'record/history/call-history',
    'call.isRetry ? reply :',
    'true ? reply :',
  ),
  mutant(
    'a full history refuses a first attempt finally',
    'record/history/call-history',
    '{ ...failure, isVolatile: true }',
    'failure',
  ),
  mutant(
    'the last send of a series is applied again',
    'record/history/call-history',
    'numberOf(key.id) <= Number',
    'numberOf(key.id) < Number',
  ),
  mutant(
    'a late send runs after its receipt has expired',
    'record/history/call-history',
    ' || (isSend && isOverdue(call, now))',
  ),
  mutant(
    'a released id is forgotten at once',
    'record/history/call-history',
    'now + RELEASED_MS',
    'now - 1',
  ),
  mutant(
    'a retry does not prolong its id',
    'record/history/call-history',
    'if (outlives) this.#put',
    'if (false) this.#put',
  ),
  mutant(
    'a result in the rows is not looked up',
    'record/history/call-history',
    'known.reply === undefined) ids.push',
    'false) ids.push',
  ),
  mutant(
    'a call below the floor runs again',
    'record/history/sessions',
    'call.sequence < (session?.floor ?? 0) ||',
  ),
  mutant(
    'a dropped session leaves no trace',
    'record/history/sessions',
    'call.deadline <= (this.#forgotten ?? -Infinity)',
    'false',
  ),
  mutant(
    'a replaced reply is counted twice',
    'record/history/sessions',
    ' - bytesOf(session.replies.get(call.sequence)?.reply)',
  ),
  mutant('compaction drops live receipts', 'record/history/receipt-log', 'appended.push(...live)'),
  mutant(
    'a long-lived receipt blocks the log',
    'record/history/receipt-log',
    'this.#compactUpTo === 0 && hasDoubled',
    'false',
  ),
  mutant(
    'a lookup misses the write in flight',
    'record/history/receipt-rows',
    ' ?? this.#writing?.get(row)',
  ),
  mutant(
    'a replaced receipt leaves its expiry row',
    'record/history/receipt-rows',
    'earlier ? earlier.storedExpiry : expiry',
    'expiry',
  ),
  mutant(
    'a send starts before it is stored',
    'record/work/outbox',
    ' && parcel.number < this.#storedBelow',
  ),
  mutant(
    'an id is released before its removal is stored',
    'record/work/outbox',
    'return this.#writingReleases.splice(0)',
    'return [...this.#writingReleases.splice(0), ...this.#releases.splice(0)]',
  ),
  mutant(
    'new sends overtake unread rows',
    'record/work/outbox',
    '[...parcels, ...queue.parcels]',
    '[...queue.parcels, ...parcels]',
  ),
  mutant(
    'a series is released while it has sends',
    'record/work/outbox',
    ' && !parcels.some((parcel) => parcel.series === series)',
  ),
  mutant(
    'a delivered send is not held until it is removed',
    'record/work/outbox',
    ', ...this.#releases.flatMap(({ keys }) => keys)',
  ),
  mutant(
    'unread rows bring back a cancelled reminder',
    'record/work/reminders',
    ' && !this.#changed.has(reminderId(row[1]))',
  ),
  mutant(
    'a stale index entry stands for its replacement',
    'record/work/reminders',
    'row?.[0] === order',
    'row !== undefined',
  ),
  mutant(
    'a new reminder overtakes unread ones with its due time',
    'record/work/reminders',
    'entry.reminder.dueAt < this.unreadAt',
    'entry.reminder.dueAt <= this.unreadAt',
  ),
  mutant(
    'a page returns reminders that are in memory already',
    'record/work/reminders',
    'if (order >= this.#ownOrder) continue',
  ),
  mutant(
    'reminder rows stay after the return to the record',
    'record/work/reminders',
    'this.#erasesRows ||= this.#dirty !== undefined',
  ),
  mutant(
    'a reminder runs before it is stored',
    'record/work/reminders',
    'this.#nextOrder++, this.#writes + 1',
    'this.#nextOrder++, this.#writes',
  ),
  mutant(
    'a reload counts as a crash',
    'record/work/attempts',
    'running === undefined || isReload',
    'running === undefined',
  ),
  mutant(
    'hanging work of one type stops the others',
    'entity/work/work-limit',
    ' || share.running === 0',
  ),
  mutant(
    'calls of two nodes with one sequence number are merged',
    'entity/inbox',
    'return `${caller}.${sequence}`',
    'return `${sequence}`',
  ),
  {
    ...mutant(
      'a split hands out its own values',
      'record/split-json',
      'children.push(copyOf(child))',
      'children.push(child)',
    ),
    tests: ['record/state-cache.test'],
  },
  {
    ...mutant(
      'a split ignores the order of keys',
      'record/split-json',
      'if (key !== keys[i++]) return false',
      'i++',
    ),
    tests: ['record/state-cache.test'],
  },
  {
    ...mutant(
      'a split misses a deleted key',
      'record/split-json',
      'return i === keys.length',
      'return true',
    ),
    tests: ['record/state-cache.test'],
  },
  {
    ...mutant(
      'a split misses a renamed container',
      'record/split-json',
      ' && key === inner.key',
      '',
    ),
    tests: ['record/state-cache.test'],
  },
  {
    ...mutant(
      'a split misses removed parts',
      'record/split-json',
      'parts.length === before.length && ',
      '',
    ),
    tests: ['record/state-cache.test'],
  },
  mutant(
    'the split of an uncommitted state is used',
    'record/state-cache',
    'this.#split?.text === text ? this.#split : undefined',
    'this.#split',
  ),
  mutant(
    'record: a deleted entity is removed while a retry can come',
    'record/loaded-record',
    'endAt < now && !record.hasReceipts',
    '!record.hasReceipts',
  ),
  mutant(
    'record: a deleted entity is removed with its rows',
    'record/loaded-record',
    ' && !hasRows(record))',
    ')',
  ),
  mutant(
    'record: a removed record keeps its revision',
    'record/loaded-record',
    'removes ? 0 : after + 1',
    'after + 1',
  ),
  mutant(
    'record: the tasks of an entity are not listed as due',
    'record/loaded-record',
    'Math.min(this.wakeAt(now), this.#tasks?.wakeAt(now) ?? Infinity)',
    'this.wakeAt(now)',
  ),
  mutant(
    'record: a migration is stored without a change',
    'record/loaded-record',
    'this.#unmigrated?.state ??',
    '',
  ),
  mutant(
    'record: a write commits later changes',
    'record/loaded-record',
    'this.#committed = this.#committing\n    this.history',
    'this.#committed = { ...this.#committing, state: this.#state }\n    this.history',
  ),
  mutant(
    'record: results outlive the deletion of their entity',
    'record/loaded-record',
    '    this.#planScrub()\n    this.#data',
    '    this.#data',
  ),
  mutant(
    'record: a stale listing is never corrected',
    'record/loaded-record',
    'this.#listedAt = Math.min(dueAt, expiresAt)',
    'this.#listedAt = dueAt',
  ),
]
