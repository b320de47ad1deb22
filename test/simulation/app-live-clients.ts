/** The clients of `app-live.ts`. Each checks what it is shown against the history. */
import assert from 'node:assert/strict'
import type { StreamOptions } from 'troupe'
import type { Committed, History, Room, Step } from './app-live-history.ts'
import type { Device } from './app-live-sockets.ts'

interface Shown {
  readonly id: number
  readonly user?: string | undefined
}

interface Entry {
  readonly seq: number
  readonly entry: { readonly id: number; readonly seq: number }
}

type Query = 'head' | 'own'

export interface Rooms {
  (
    id: string,
    options?: object,
  ): Record<Query, () => Promise<Shown>> & {
    run(op: number, step: Step): Promise<number>
    online(): Promise<string[]>
  }
  watch(
    id: string,
    options: object,
  ): Record<Query, () => AsyncIterable<Shown>> & { online(): AsyncIterable<string[]> }
  stream(id: string, name: 'log', options: object): AsyncIterable<Entry>
}

export interface Client {
  readonly rooms: Rooms
  readonly device: Device
  /** All users that its token has stood for, the current one last. None for a service. */
  readonly users: string[]
  token: string
  /** Its token has expired, or has become another user's. */
  mayBeRefused: boolean
}

export interface Reading {
  readonly room: string
  readonly kind: Query | 'online' | 'follow' | 'read'
  readonly position: StreamOptions & { readonly after?: number | undefined }
  /** After each of the first values. */
  readonly pauseMs: number
}

export interface OpenReading {
  readonly client: Client
  readonly room: string
  readonly stop: AbortController
  /** What is wrong, if it has not caught up with a room that no longer changes. */
  problem(online: readonly string[]): string | undefined
}

export class Checks {
  readonly open = new Set<OpenReading>()
  /** Slow readers hurry from then on. */
  isSettling = false
  readonly #history: History
  readonly #isCalm: boolean
  readonly #sleep: (ms: number) => Promise<void>
  readonly #refused: { readonly room: Room; readonly op: number }[] = []

  /** In a calm run, no subscription is interrupted. */
  constructor(history: History, isCalm: boolean, sleep: (ms: number) => Promise<void>) {
    this.#history = history
    this.#isCalm = isCalm
    this.#sleep = sleep
  }

  async call(client: Client, id: string, op: number, step: Step): Promise<void> {
    const room = this.#history.rooms.get(id)!
    const { floor } = room
    try {
      const version = room.reported(await client.rooms(id).run(op, step), floor)
      if (step.type !== 'Remove') assert.equal(version.op, op, 'a call got the reply of another')
      const { users } = client
      const { members } = this.#history.executions[version.parent]!
      assert.ok(
        users.length === 0 || users.some((user) => members.includes(user)),
        'a call ran without access',
      )
      this.#history.count(step.type === 'Leave' ? 'call ended its own access' : 'call confirmed')
    } catch (error) {
      if ((error as { code?: string }).code === 'BUSY') return
      if (this.#refusal('call', error, client, room, floor) === 'FORBIDDEN')
        this.#refused.push({ room, op })
    }
  }

  async query(client: Client, id: string, name: Query): Promise<void> {
    const room = this.#history.rooms.get(id)!
    const { floor } = room
    try {
      const version = this.#value(client, room, await client.rooms(id)[name](), floor)
      const isAhead = this.#history.executions.some(
        ({ parent }) => parent === version.id && parent > 0,
      )
      this.#history.count(isAhead ? 'query beside a newer execution' : 'query')
    } catch (error) {
      this.#refusal('query', error, client, room, floor)
    }
  }

  async read(client: Client, reading: Reading, stop: AbortController): Promise<void> {
    const history = this.#history
    const { kind, room: id } = reading
    const room = history.rooms.get(id)!
    const { floor } = room
    const { signal } = stop
    const { users } = client
    // The position may be beyond what the owner knows to be durable.
    const after = reading.position.after && Math.min(reading.position.after, room.latest.last)
    const position = { ...reading.position, after }
    let version: Committed | undefined
    let seq = after
    let online: string[] | undefined
    /** The executions that began after the subscription was accepted have at least this id. */
    let firstId: number | undefined
    let pauses = 0
    const revocation = () =>
      room.versions.find(
        (each) =>
          this.#isCalm &&
          each.id >= (firstId ?? Infinity) &&
          users.some((user) => !each.members.includes(user)),
      )
    const took = async (): Promise<void> => {
      if (kind !== 'read') firstId ??= history.executions.length
      assert.ok(
        (version?.index ?? 0) < (revocation()?.index ?? Infinity),
        `${kind} went on after a revocation`,
      )
      if (reading.pauseMs > 0 && pauses++ < 5 && !this.isSettling)
        await this.#sleep(reading.pauseMs)
    }
    const open: OpenReading = {
      client,
      room: id,
      stop,
      problem(expected) {
        const { latest } = room
        if (revocation() || users.slice(-1).some((user) => !latest.members.includes(user)))
          return `${kind} of ${users.join()} has not ended after a revocation`
        const isCurrent =
          kind === 'online'
            ? online?.join() === expected.join()
            : kind === 'follow'
              ? seq === latest.last && version?.era === latest.era
              : version === latest
        // A follower that began after the last entry has nothing to show.
        if (
          isCurrent ||
          (kind === 'follow' &&
            version === undefined &&
            latest.last === (after ?? (position.last === 0 ? latest.last : latest.trimmed)))
        )
          return undefined
        return `${kind} of ${id} is stuck at ${JSON.stringify({ version, seq, online, position, expected, latest })}`
      },
    }
    this.open.add(open)
    try {
      if (kind === 'online') {
        for await (online of client.rooms.watch(id, { signal }).online()) {
          assert.deepEqual(online, [...new Set(online)].sort())
          history.count('presence changed')
          await took()
        }
      } else if (kind === 'head' || kind === 'own') {
        for await (const value of client.rooms.watch(id, { signal })[kind]()) {
          // Only another caller gets the same version again.
          const next = version === undefined ? floor : version.index + Number(users.length < 2)
          version = this.#value(client, room, value, next)
          history.count(version.index > next ? 'watcher skipped' : 'watcher got the next version')
          await took()
        }
      } else {
        const options = { ...position, signal, follow: kind === 'follow' }
        for await (const each of client.rooms.stream(id, 'log', options)) {
          const current = room.shown(each.entry.id)
          assert.equal(each.seq, each.entry.seq, 'an entry has the wrong sequence number')
          assert.equal(
            current.era,
            (version ?? current).era,
            'a reader went on in a recreated stream',
          )
          if (seq === undefined) checkStart(room, current.era, position, each.seq - 1)
          else assert.equal(each.seq, seq + 1, 'a reader missed or repeated an entry')
          assert.ok(
            users.length === 0 || room.hadAccess(users, Math.max(current.index, floor), true),
            `${kind} got an entry without access`,
          )
          ;[version, seq] = [current, each.seq]
          history.count(`${kind} got an entry`)
          await took()
        }
      }
      assert.ok(signal.aborted || kind === 'read', `${kind} ended without an error`)
    } catch (error) {
      const { code } = error as { code?: string }
      if (code === 'STREAM_RESET')
        assert.ok(
          room.latest.era > 0 && version?.era !== 1,
          'a stream was reset without a deletion',
        )
      else if (code === 'STREAM_TRIMMED')
        assert.ok(
          room.versions.some(({ trimmed }) => trimmed > (seq ?? 0)),
          'a reader that is not behind a trim was refused',
        )
      else {
        const isWaiting = kind !== 'read' && firstId !== undefined
        if (this.#refusal(kind, error, client, room, floor) === 'CALL_TIMED_OUT')
          assert.ok(!isWaiting, `${kind} timed out after it had started`)
        return
      }
      history.count(`${kind} ${code}`)
    } finally {
      this.open.delete(open)
    }
  }

  /** To be called when no call can be applied any more. */
  checkRefusedCalls(): void {
    for (const { room, op } of this.#refused)
      assert.ok(!room.versions.some((each) => each.op === op), `call ${op} was refused and applied`)
  }

  #value({ users }: Client, room: Room, { id, user }: Shown, floor: number): Committed {
    const version = room.reported(id, floor)
    assert.ok(
      user === undefined || users.includes(user),
      `${users.join()} got the result of ${user}`,
    )
    assert.ok(
      users.length === 0 || users.some((each) => version.members.includes(each)),
      `${users.join()} saw a state without access`,
    )
    return version
  }

  /** Returns the code of an error that has a cause, and throws any other. */
  #refusal(what: string, error: unknown, client: Client, room: Room, floor: number): string {
    const { code = '' } = error as { code?: string }
    const hasCause =
      code === 'FORBIDDEN'
        ? room.hadAccess(client.users, floor, false)
        : code === 'UNAUTHENTICATED'
          ? client.mayBeRefused
          : !this.#isCalm &&
            (/^CALL_(TIMED_OUT|EXPIRED)$/.test(code) ||
              (what === 'read' && code === 'STORE_UNAVAILABLE'))
    if (!hasCause) throw error
    this.#history.count(`${what} ${code}`)
    return code
  }
}

/** A reader without `after` must not begin later than its options say. */
function checkStart(
  room: Room,
  era: number,
  { last = Infinity }: StreamOptions,
  start: number,
): void {
  const end = room.versions.findLast((each) => each.era === era)!
  assert.ok(start <= Math.max(end.trimmed, end.last - last), `a reader began after entry ${start}`)
}
