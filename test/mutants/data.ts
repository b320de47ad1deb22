import type { Mutant } from './mutant.ts'

function mutant(name: string, file: string, search: string, replacement = ''): Mutant {
  const path = file.startsWith('memory-') ? `persistence/src/${file}` : `troupe/src/${file}`
  return {
    name: `data: ${name}`,
    file: `packages/${path}.ts`,
    search,
    replacement,
    tests: ['test/simulation/app-data.test'],
    simulation:
      "an entity's state, collections, streams, indexes and tasks stay consistent under faults",
  }
}

/** Each removes one fence of collections, streams, indexes or tasks. Its test must fail without it. */
export const dataMutants: readonly Mutant[] = [
  mutant(
    'the store takes rows from an earlier epoch',
    'memory-store',
    '(entity ?? group).epoch\n  if (epoch < newest) return',
    '(entity ?? group).epoch\n  if (epoch < newest && entity === undefined) return',
  ),
  mutant(
    'the store takes rows that build on an earlier revision',
    'memory-store',
    'if (after !== revision) return',
    'if (after !== revision && entity?.rows === undefined) return',
  ),
  mutant(
    'the rows of a refused write are stored',
    'memory-store',
    '      if (rejection !== undefined) return rejection',
    '      if (rejection !== undefined) for (const change of write.rows ?? []) found?.rows?.apply(change)\n      if (rejection !== undefined) return rejection',
  ),
  mutant(
    'the lease is not checked after a row read',
    'entity/stored-entity',
    'if (this.owner.environment.cluster.isFenced) this.changed()',
  ),
  mutant(
    'a reload does not fence a write of unknown outcome',
    'entity/stored-entity',
    '    this.#isFencing = true\n    this.changed()\n',
  ),
  mutant(
    'passivation forgets a write of unknown outcome',
    'entity/entity-actor',
    'if (this.#entity?.isInDoubt) this.#leaveUnconfirmed()',
  ),
  mutant(
    'a recreated entity has the same era',
    'record/data/entity-data',
    'this.era ??= era ?? newEra()',
    "this.era ??= 'same'",
  ),
  mutant(
    'a deletion keeps the cached rows',
    'record/data/entity-data',
    '    this.#deletions++\n    this.cache.release()',
    '    this.#deletions++',
  ),
  mutant(
    'a deletion keeps the rows of the write in flight',
    'record/data/entity-data',
    '    this.#writing = NO_CHANGES\n    this.#erasing = ALL.from',
    '    this.#erasing = ALL.from',
  ),
  mutant(
    'a scan misses the write in flight',
    'record/data/entity-data',
    'return [this.#writing, this.#next]',
    'return [this.#next]',
  ),
  mutant(
    'a scan misses the changes that wait for a write',
    'record/data/entity-data',
    'return [this.#writing, this.#next]',
    'return [this.#writing]',
  ),
  mutant(
    'a commit leaves the cache as it was',
    'record/data/entity-data',
    'if (isCollectionPath(path)) this.found(path, value ?? null)',
  ),
  mutant(
    'a scan returns a row that was deleted',
    'record/data/merged-rows',
    'if (changes.has(key)) continue',
    'if (changes.get(key) !== undefined) continue',
  ),
  mutant(
    'a change of rows alone is not written',
    'entity/transaction',
    '      state !== record.state ||\n      hasRows ||',
    '      state !== record.state ||',
  ),
  mutant(
    'erasure takes the rows of an era that began during its read',
    'record/data/entity-data',
    'if (live === false || !key.startsWith(live)) this.#erased',
    'this.#erased',
  ),
  mutant(
    'erasure overlooks a deletion during its read',
    'record/data/entity-data',
    'if (garbage.deletions !== this.#deletions) return',
    'if (garbage.deletions !== this.#deletions && garbage.stream !== undefined) return',
  ),
  mutant(
    'erasure reads before the hidden rows are stored',
    'entity/data/eraser',
    ' || (await entity.durable()) !== undefined',
  ),
  {
    name: 'data: erasure frees its permit before its write',
    file: 'packages/troupe/src/entity/data/eraser.ts',
    search: 'entity.changed()\n      await entity.durable()',
    replacement: 'entity.changed()',
    tests: ['entity/data/eraser.test'],
  },
  mutant(
    'erasure does not go on after a failover',
    'record/loaded-record',
    'Math.min(this.sweepAt, scrubAt, eraseAt,',
    'Math.min(this.sweepAt, scrubAt,',
  ),
  mutant(
    'a trim leaves an entry in the store',
    'record/data/entity-data',
    'this.#next.set(entryPath(name, ++erased), undefined)',
    'this.#next.set(entryPath(name, erased++), undefined)',
  ),
  mutant(
    'a reader behind a trim skips entries',
    'record/data/layout',
    'Math.max(asked ?? trimmed, before - 1 - count)',
    'Math.max(asked ?? 0, trimmed, before - 1 - count)',
  ),
  mutant(
    'a client reads on in a recreated stream',
    'entity/data/stream-reader',
    'request.era !== undefined && request.era !== era',
    'false',
  ),
  mutant(
    'a client misses the entries that are erased between its two reads',
    'entity/data/stream-reader',
    'if (page.length > 0)\n      return { ...window,',
    'return { ...window, ...(page.length === 0 && { before: 0 }),',
  ),
  mutant(
    'the old index entry stays',
    'memory-indexes',
    'if (key !== undefined) this.#entriesOf(index).delete(',
    'if (key !== undefined && after.tags.length === 0) this.#entriesOf(index).delete(',
  ),
  mutant(
    'a commit keeps the index entries of the old state',
    'record/loaded-record',
    'this.#indexEntries = entries\n',
    'if (entries === undefined) this.#indexEntries = entries\n',
  ),
  mutant(
    'a write by a release without the index leaves it complete',
    'memory-indexes',
    'this.#rounds.delete(index)',
    'continue',
  ),
  mutant(
    'find serves an index that is being filled',
    'memory-indexes',
    'this.#rounds.get(range.index)?.isComplete !== true',
    '!this.#rounds.has(range.index)',
  ),
  mutant(
    'a fill leaves out an entity',
    'entity/indexes/fill',
    'this.#toVisit = ids',
    'this.#toVisit = ids.slice(1)',
  ),
  mutant(
    'a fill ignores a failed visit',
    'entity/indexes/index-filler',
    'else failures.set(id, reason)',
  ),
  mutant(
    'a fill takes a failed write for a confirmed one',
    'entity/indexes/index-filler',
    "reply.type === 'Retry' ? reply.reason : undefined",
    'undefined',
  ),
  mutant(
    'a fill does not retry a failed visit',
    'entity/indexes/fill',
    'this.#toVisit = [...this.#failed.keys()]',
  ),
  mutant(
    'a cursor repeats its entity',
    'entity/indexes/find-reader',
    '`${position}00`',
    'position',
  ),
  mutant(
    'a cancelled task goes on committing',
    'record/work/tasks',
    'if (replaced !== undefined) this.ended.push(replaced)',
    'if (replaced !== undefined && task !== undefined) this.ended.push(replaced)',
  ),
  mutant(
    'a replaced task goes on committing',
    'record/work/tasks',
    'if (replaced !== undefined) this.ended.push(replaced)',
    'if (replaced !== undefined && task === undefined) this.ended.push(replaced)',
  ),
  mutant(
    'the task of a deleted entity goes on committing',
    'record/loaded-record',
    'this.#tasks?.clear()',
  ),
  mutant(
    'an attempt goes on committing after its timeout',
    'entity/tasks/task-attempt',
    'return this.#endReason !== undefined',
    "return this.#endReason?.includes('timeout') === false",
  ),
  mutant(
    'a commit that comes after the end of its attempt runs',
    'entity/tasks/task-attempt',
    'this.#checkOpen()\n        this.pending++',
    'this.pending++',
  ),
  mutant(
    'a commit that comes after the end of run joins the pending ones',
    'entity/tasks/task-attempt',
    'return this.hasEnded || this.outcome !== undefined',
    'return this.hasEnded',
  ),
  mutant(
    'a task has no timeout',
    'entity/tasks/task-driver',
    'timeoutMs !== undefined && !isFinal',
    'timeoutMs !== undefined && isFinal',
  ),
  mutant(
    'an attempt outlives the failure of its entity',
    'entity/tasks/task-driver',
    'for (const task of this.#attempts.keys()) this.#end(task, reason)',
  ),
  mutant(
    'a task runs before its attempt is stored',
    'entity/tasks/task-driver',
    '    await entity.durable()\n    while (timers.mustYield()',
    '    while (timers.mustYield()',
  ),
  mutant(
    'a commit resolves before it is durable',
    'entity/tasks/task-driver',
    '    entity.whenDurable((failure) => {',
    "    if (applied.type === 'Applied') commit.resolve(applied.result)\n    entity.whenDurable((failure) => {",
  ),
  mutant(
    'no node takes over the task of a crashed node',
    'record/work/tasks',
    'this.needsLease ? this.#leaseEndsAt : Infinity)',
    'Infinity)',
  ),
  mutant(
    'a deploy uses up an attempt',
    'entity/tasks/task-driver',
    "this.#interrupt(attempt, 'the entity is stopping or moving to another node')",
    "{\n      this.#end(attempt.task, 'it stops')\n      this.#countFailure(attempt.entity, attempt.task, toFailure(new Error('it stops')), undefined)\n    }",
  ),
]
