import { bytesIn, type Encoded, type Write, type WriteOutcome } from './store.ts'

/** A change: the resulting state, and what is written for it. */
export interface Change<out State> extends Pick<Write, 'events' | 'state' | 'tags'> {
  readonly next: State
}

/** Consecutive changes that share one write, and the results that wait for it. */
export interface Group<State, Held> {
  next: State
  state: Write['state']
  tags: Write['tags']
  readonly events: Encoded[]
  eventBytes: number
  readonly held: Held[]
  /** Set by the actor when the write settles. */
  outcome?: WriteOutcome | { readonly type: 'Failed'; readonly error: unknown }
}

/** One entity's changes that are not durable yet: at most one group being written, and one collecting new changes. */
export class Pipeline<State, Held> {
  #inFlight: Group<State, Held> | undefined
  #collecting: Group<State, Held> | undefined

  /** The group with the state that the next command sees; undefined when everything is durable. */
  get latest(): Group<State, Held> | undefined {
    return this.#collecting ?? this.#inFlight
  }

  /** Whether the entity must suspend commands until the pipeline drains. */
  get isFull(): boolean {
    const { latest } = this
    if (latest === undefined) return false
    return latest.held.length >= HELD_MAX || latest.eventBytes >= EVENT_BYTES_MAX
  }

  get isSettled(): boolean {
    return this.#inFlight?.outcome !== undefined
  }

  add({ next, state, tags, events }: Change<State>, held: Held): void {
    const group = (this.#collecting ??= { next, state, tags, events: [], eventBytes: 0, held: [] })
    group.next = next
    group.state = state
    group.tags = tags
    for (const event of events) group.events.push(event)
    group.eventBytes += bytesIn({ events, state: undefined })
    group.held.push(held)
  }

  /** Returns the next group to write, if any, unless one is in flight. */
  start(): Group<State, Held> | undefined {
    if (this.#inFlight !== undefined) return undefined
    this.#inFlight = this.#collecting
    this.#collecting = undefined
    return this.#inFlight
  }

  /** Removes the group in flight if its write has settled. */
  finish(): Group<State, Held> | undefined {
    if (!this.isSettled) return undefined
    const group = this.#inFlight
    this.#inFlight = undefined
    return group
  }

  /** Discards all changes, and returns their waiting commands. */
  abort(): Held[] {
    const held = [...(this.#inFlight?.held ?? []), ...(this.#collecting?.held ?? [])]
    this.#inFlight = this.#collecting = undefined
    return held
  }
}

const HELD_MAX = 1_024
const EVENT_BYTES_MAX = 4 * 1_024 * 1_024
