/** The entity of `app-live.ts`, and the record of which of its transactions were committed. */
import assert from 'node:assert/strict'
import { entity, UserError, type View } from 'troupe'
import type { Write } from 'troupe/persistence'
import { z } from 'zod'
import { decodeRecord } from '../../packages/troupe/src/record/record.ts'

export const USERS = ['ann', 'bob', 'eve'] as const
export const ROOMS = ['r', 's'] as const

export type Step =
  | { readonly type: 'Post'; readonly count: number; readonly padding: number }
  | { readonly type: 'Kick' | 'Invite'; readonly user: string }
  | { readonly type: 'Trim'; readonly keep: number }
  | { readonly type: 'Leave' | 'Remove' }

/** A room after one execution of a method. */
export interface Version {
  /** 0 for the deletion, which leaves the initial state. */
  readonly id: number
  readonly parent: number
  readonly op: number
  readonly members: readonly string[]
  readonly last: number
  readonly trimmed: number
}

export interface Committed extends Version {
  readonly index: number
  /** 1 after the deletion. A room is deleted at most once. */
  readonly era: number
}

const DELETED: Version = { id: 0, parent: 0, op: -1, members: USERS, last: 0, trimmed: 0 }

export class Room {
  readonly versions: Committed[] = []
  /** The index of the newest version that any client has seen. Whatever starts later must not see an older one. */
  floor = 0
  readonly #byId = new Map<number, Committed>()

  get latest(): Committed {
    return this.versions.at(-1)!
  }

  commit(version: Version): void {
    const era = (this.versions.at(-1)?.era ?? 0) + Number(version.id === 0)
    assert.ok(
      !this.versions.some(({ op }) => op === version.op),
      `call ${version.op} was applied twice`,
    )
    const committed = { ...version, index: this.versions.length, era }
    this.versions.push(committed)
    this.#byId.set(version.id, committed)
  }

  /** The version that a client has been shown. */
  shown(id: number): Committed {
    const version = this.#byId.get(id)
    assert.ok(version !== undefined, `a client saw execution ${id}, which is not committed`)
    return version
  }

  /** The same for the reply of an owner, which began when the floor was `floor`. */
  reported(id: number, floor: number): Committed {
    const version = this.shown(id)
    assert.ok(
      version.index >= floor,
      `a client saw version ${version.index} after ${floor} was seen`,
    )
    this.floor = Math.max(this.floor, version.index)
    return version
  }

  /** Whether one of `users` has had, or has lacked, access in a version from `index` on. */
  hadAccess(users: readonly string[], index: number, isMember: boolean): boolean {
    return this.versions
      .slice(index)
      .some(({ members }) => users.some((user) => members.includes(user) === isMember))
  }
}

export class History {
  readonly rooms = new Map<string, Room>(ROOMS.map((id) => [id, new Room()]))
  /** By id. */
  readonly executions: Version[] = [DELETED]
  readonly #reached: Record<string, number>

  constructor(reached: Record<string, number>) {
    this.#reached = reached
  }

  count(situation: string): void {
    this.#reached[situation] = (this.#reached[situation] ?? 0) + 1
  }

  /** The store has applied this write. */
  written({ id, state }: Write): void {
    const room = this.rooms.get(id.slice('room|'.length))!
    const text = state ? decodeRecord(state, id).state : undefined
    const known = room.versions.at(-1)?.id ?? 0
    const chain: Version[] = []
    let head = text === undefined ? 0 : (JSON.parse(text) as { head: number }).head
    for (; head !== known && head !== 0; head = chain[0]!.parent)
      chain.unshift(this.executions[head]!)
    if (head !== known) chain.unshift(DELETED)
    if (chain.length > 1) this.count('write of several calls')
    if (
      chain.some(({ members }) => members.length < chain.at(-1)!.members.length) &&
      chain[0]!.members.length === USERS.length
    )
      this.count('revocation undone in its write')
    for (const version of chain) room.commit(version)
  }
}

export function roomOf(history: History) {
  const isMember = (self: View<{ members: string[] }>) =>
    self.state.members.includes(self.caller.id)
  return entity('room', {
    state: { head: 0, members: [...USERS] as string[] },
    streams: { log: {} as { id: number; seq: number; padding: string } },
    schemas: { run: [z.number(), z.custom<Step>()] },
    methods: {
      /** Returns the id of its execution. */
      run(self, op: number, step: Step): number {
        const { state } = self
        const id = history.executions.length
        let { last, trimmed } = history.executions[state.head]!
        if (step.type === 'Remove') {
          // The store does not show which changes preceded a deletion in the same write.
          if (state.head !== history.rooms.get(self.id)!.latest.id) throw new UserError('BUSY')
          self.delete()
          return 0
        }
        if (step.type === 'Post') {
          const padding = 'x'.repeat(step.padding)
          for (let i = 0; i < step.count; i++) self.append('log', { id, seq: ++last, padding })
        }
        if (step.type === 'Trim') self.trim('log', (trimmed = Math.max(trimmed, last - step.keep)))
        const named = 'user' in step ? step.user : step.type === 'Leave' && self.caller.id
        state.members = state.members.filter((user) => user !== named)
        if (step.type === 'Invite') state.members.push(step.user)
        history.executions.push({
          id,
          parent: state.head,
          op,
          members: [...state.members],
          last,
          trimmed,
        })
        return (state.head = id)
      },
    },
    queries: {
      head: (self) => ({ id: self.state.head }),
      /** Its result is not shared between watchers. */
      own: (self) => ({ id: self.state.head, user: self.hasCaller ? self.caller.id : undefined }),
      online: (self) => self.watchers.map(({ id }) => id),
    },
    access: { run: isMember, head: isMember, own: isMember, online: isMember, log: isMember },
  })
}
