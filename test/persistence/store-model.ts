import type {
  Due,
  Loaded,
  LoadFence,
  Row,
  RowRange,
  Write,
  WriteOutcome,
} from '@troupe/persistence'

interface ModelRecord {
  epoch: number
  readonly generation: number
  /** Every stored write since the record was created. All other answers are derived from them. */
  readonly writes: Write[]
}

/** The rules of rows and group fences, without regard to cost. Each write has a state and at most one event. */
export class StoreModel {
  readonly #records = new Map<string, ModelRecord>()
  readonly #groups = new Map<string, { epoch: number; generation: number }>()

  load(id: string, epoch: number, fence?: LoadFence): Loaded {
    const group = this.group(fence?.group)
    group.epoch = Math.max(group.epoch, epoch)
    const record = this.#records.get(id)
    const newest = Math.max(group.epoch, record?.epoch ?? 0)
    if (newest > epoch) return { type: 'Fenced', epoch: newest }
    const { generation } = group
    if (record !== undefined) record.epoch = epoch
    else if (epoch > 0 && (fence?.claimsId ?? true))
      this.#records.set(id, { epoch, generation, writes: [] })
    const revision = this.revision(id)
    const state = this.#last(id)?.state ?? undefined
    return {
      type: 'Loaded',
      revision,
      state: state && { ...state, revision },
      ...(fence && { generation }),
    }
  }

  write(write: Write): WriteOutcome {
    const { id, epoch, after, fence } = write
    const group = this.group(fence?.group)
    let record = this.#records.get(id)
    if (record === undefined) {
      const { generation } = group
      if (epoch < group.epoch) return { type: 'Fenced', epoch: group.epoch }
      if (after !== 0) return { type: 'Conflict', revision: 0 }
      if (fence && fence.generation !== generation)
        return { type: 'Conflict', revision: 0, generation }
      record = { epoch, generation, writes: [] }
    } else {
      const revision = record.writes.length
      if (epoch < record.epoch) return { type: 'Fenced', epoch: record.epoch }
      if (after !== revision || (fence && fence.generation < record.generation))
        return { type: 'Conflict', revision }
    }
    record.epoch = epoch
    record.writes.push(write)
    this.#records.set(id, record)
    if (write.removes === true) {
      this.#records.delete(id)
      group.generation++
      group.epoch = Math.max(group.epoch, epoch)
    }
    return { type: 'Written' }
  }

  /** Without a name: a group that nothing else sees. */
  group(name: string | undefined): { epoch: number; generation: number } {
    if (name === undefined) return { epoch: 0, generation: 0 }
    const group = this.#groups.get(name) ?? { epoch: 0, generation: 0 }
    this.#groups.set(name, group)
    return group
  }

  revision(id: string): number {
    return this.#writes(id).length
  }

  rows(id: string): Row[] {
    let rows: Row[] = []
    for (const change of this.#writes(id).flatMap((write) => write.rows ?? [])) {
      rows = rows.filter(({ key }) =>
        change.type === 'DeleteRange' ? !isWithin(key, change) : key !== change.key,
      )
      if (change.type === 'Put') rows.push({ key: change.key, bytes: change.bytes })
    }
    return rows.toSorted((a, b) => compare(a.key, b.key))
  }

  range(id: string, range: RowRange): Row[] {
    const rows = this.rows(id).filter(({ key }) => isWithin(key, range))
    if (range.reverse === true) rows.reverse()
    const bytesBefore = (i: number) =>
      rows.slice(0, i).reduce((sum, { bytes }) => sum + bytes.length, 0)
    return rows.filter((_, i) => i === 0 || (i < range.limit && bytesBefore(i) < range.bytesMax))
  }

  eventRevisions(id: string): number[] {
    return this.#writes(id).flatMap(({ events, after }) => events.map(() => after + 1))
  }

  tagged(tag: string): string[] {
    return [...this.#records.keys()].filter((id) => this.#last(id)?.tags.includes(tag)).toSorted()
  }

  times(field: 'dueAt' | 'expiresAt'): Due[] {
    return [...this.#records.keys()]
      .toSorted()
      .flatMap((id) => {
        const dueAt = this.#last(id)?.[field]
        return dueAt === undefined ? [] : [{ id, dueAt }]
      })
      .toSorted((a, b) => a.dueAt - b.dueAt)
  }

  #writes(id: string): readonly Write[] {
    return this.#records.get(id)?.writes ?? []
  }

  #last(id: string): Write | undefined {
    return this.#writes(id).at(-1)
  }
}

function compare(one: string, other: string): number {
  return Buffer.compare(Buffer.from(one), Buffer.from(other))
}

function isWithin(key: string, { from, to }: { from: string; to: string }): boolean {
  return compare(from, key) <= 0 && compare(key, to) < 0
}
