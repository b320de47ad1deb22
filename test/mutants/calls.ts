import type { Mutant } from './mutant.ts'

/** A mutant of a pure machine of `entity()`, which the test beside that machine must kill. */
function mutant(name: string, machine: string, search: string, replacement = ''): Mutant {
  const path = `packages/troupe/src/entity/${machine}`
  return {
    name: `entity(): ${name}`,
    file: `${path}.ts`,
    search,
    replacement,
    tests: [`${path}.test`],
  }
}

/** A call changes its entity at most once, and stored work runs once and in order. */
export const callMutants: readonly Mutant[] = [
  mutant(
    'the refusal of a retry is not stored',
    'history/call-history',
    "(reply.type === 'Failure' || isSmall)",
    "reply.type !== 'Failure' && isSmall",
  ),
  mutant(
    'the key of a client attempt is not checked',
    'history/call-history',
    'const earlier = own ?? ',
    'const earlier = ',
  ),
  mutant(
    'an idempotency key forgets a run that only made nested calls',
    'history/call-history',
    'hasCalled === true &&',
    'false &&',
  ),
  mutant(
    'a reply that is not stored passes for final',
    'history/call-history',
    'const isFinal = isStored || call.isRetry',
    'const isFinal = true',
  ),
  mutant(
    'a full history refuses a first attempt finally',
    'history/call-history',
    '{ ...failure, isVolatile: true }',
    'failure',
  ),
  mutant(
    'the last send of a series is applied again',
    'history/call-history',
    'numberOf(key.id) <= Number',
    'numberOf(key.id) < Number',
  ),
  mutant(
    'a late send runs after its receipt has expired',
    'history/call-history',
    ' || (isSend && isOverdue(call, now))',
  ),
  mutant(
    'a released id is forgotten at once',
    'history/call-history',
    'now + RELEASED_MS',
    'now - 1',
  ),
  mutant(
    'a retry does not prolong its id',
    'history/call-history',
    'if (outlives) this.#put',
    'if (false) this.#put',
  ),
  mutant(
    'a result in the rows is not looked up',
    'history/call-history',
    'known.reply === undefined) ids.push',
    'false) ids.push',
  ),
  mutant(
    'a call below the floor runs again',
    'history/sessions',
    'call.sequence < (session?.floor ?? 0) ||',
  ),
  mutant(
    'a dropped session leaves no trace',
    'history/sessions',
    'call.deadline <= (this.#forgotten ?? -Infinity)',
    'false',
  ),
  mutant(
    'a replaced reply is counted twice',
    'history/sessions',
    ' - bytesOf(session.replies.get(call.sequence)?.reply)',
  ),
  mutant('compaction drops live receipts', 'history/receipt-log', 'appended.push(...live)'),
  mutant(
    'a long-lived receipt blocks the log',
    'history/receipt-log',
    'this.#compactUpTo === 0 && hasDoubled',
    'false',
  ),
  mutant(
    'a lookup misses the write in flight',
    'history/receipt-rows',
    ' ?? this.#writing?.get(row)',
  ),
  mutant(
    'a replaced receipt leaves its expiry row',
    'history/receipt-rows',
    'earlier ? earlier.storedExpiry : expiry',
    'expiry',
  ),
  mutant(
    'a send starts before it is stored',
    'work/outbox',
    ' && parcel.number < this.#storedBelow',
  ),
  mutant(
    'an id is released before its removal is stored',
    'work/outbox',
    'return this.#writingReleases.splice(0)',
    'return [...this.#writingReleases.splice(0), ...this.#releases.splice(0)]',
  ),
  mutant(
    'new sends overtake unread rows',
    'work/outbox',
    '[...parcels, ...queue.parcels]',
    '[...queue.parcels, ...parcels]',
  ),
  mutant(
    'a series is released while it has sends',
    'work/outbox',
    ' && !parcels.some((parcel) => parcel.series === series)',
  ),
  mutant(
    'a delivered send is not held until it is removed',
    'work/outbox',
    ', ...this.#releases.flatMap(({ keys }) => keys)',
  ),
  mutant(
    'unread rows bring back a cancelled reminder',
    'work/reminders',
    ' && !this.#changed.has(reminderId(row[1]))',
  ),
  mutant(
    'a stale index entry stands for its replacement',
    'work/reminders',
    'row?.[0] === order',
    'row !== undefined',
  ),
  mutant(
    'a new reminder overtakes unread ones with its due time',
    'work/reminders',
    'entry.reminder.dueAt < this.unreadAt',
    'entry.reminder.dueAt <= this.unreadAt',
  ),
  mutant(
    'a page returns reminders that are in memory already',
    'work/reminders',
    'if (order >= this.#ownOrder) continue',
  ),
  mutant(
    'reminder rows stay after the return to the record',
    'work/reminders',
    'this.#erasesRows ||= this.#dirty !== undefined',
  ),
  mutant(
    'a reminder runs before it is stored',
    'work/reminders',
    'this.#nextOrder++, this.#writes + 1',
    'this.#nextOrder++, this.#writes',
  ),
  mutant(
    'a reload counts as a crash',
    'work/attempts',
    'running === undefined || isReload',
    'running === undefined',
  ),
  mutant('hanging work of one type stops the others', 'work/work-limit', ' || share.running === 0'),
  mutant(
    'calls of two nodes with one sequence number are merged',
    'inbox',
    'return `${caller}.${sequence}`',
    'return `${sequence}`',
  ),
  {
    ...mutant(
      'a split hands out its own values',
      'split-json',
      'children.push(copyOf(child))',
      'children.push(child)',
    ),
    tests: ['entity/state-cache.test'],
  },
  {
    ...mutant(
      'a split ignores the order of keys',
      'split-json',
      'if (key !== keys[i++]) return false',
      'i++',
    ),
    tests: ['entity/state-cache.test'],
  },
  {
    ...mutant(
      'a split misses a deleted key',
      'split-json',
      'return i === keys.length',
      'return true',
    ),
    tests: ['entity/state-cache.test'],
  },
  {
    ...mutant('a split misses a renamed container', 'split-json', ' && key === inner.key', ''),
    tests: ['entity/state-cache.test'],
  },
  {
    ...mutant(
      'a split misses removed parts',
      'split-json',
      'parts.length === before.length && ',
      '',
    ),
    tests: ['entity/state-cache.test'],
  },
  mutant(
    'the split of an uncommitted state is used',
    'state-cache',
    'split?.text === text ? split : undefined',
    'split',
  ),
]
