import type { ActorRef } from '@troupe/actor'
import { RuntimeEntry } from '@troupe/actor/spi'
import { TestKitError } from '../errors.ts'
import { expectationText } from '../expectation-text.ts'
import { differences, matches, show } from '../matching.ts'
import { BehaviorWorld } from './behavior-world.ts'
import { RecordingCell } from './recording-cell.ts'

/**
 * Collects messages for a test to consume in order. Delivery is synchronous: a message is available when `tell`
 * returns.
 */
export class TestInbox<in out M> {
  /** The inbox's address. */
  readonly ref: ActorRef<M>
  readonly #cell: RecordingCell
  readonly #taken: M[] = []

  /** Wraps the pending messages of `cell`. Tests use `create` or `kit.createInbox`. @internal */
  constructor(cell: RecordingCell) {
    this.#cell = cell
    this.ref = cell
  }

  /** Creates a standalone inbox at `/user/NAME`. */
  static create<M = never>(name = 'inbox'): TestInbox<M> {
    const world = new BehaviorWorld(() => {})
    return new TestInbox<M>(new RecordingCell(world, world.system.guardianRef, name))
  }

  /** Whether any message is waiting. */
  get hasMessages(): boolean {
    return this.messages.length > 0
  }

  /** The waiting messages, oldest first. Reading does not consume them. */
  get messages(): readonly M[] {
    return this.#cell.waiting.flatMap((entry) => messagesIn(entry) as M[])
  }

  /** Consumes the next message, or fails if there is none. */
  receiveMessage(): M {
    return this.#next(() => 'a message')
  }

  /** Consumes all waiting messages, oldest first. */
  receiveAll(): M[] {
    const all: M[] = []
    while (this.hasMessages) all.push(this.receiveMessage())
    return all
  }

  /** Consumes the next message, which must equal `expected`. */
  expectMessage(expected: M): M {
    const wanted = (): string => show(expected)
    const message = this.#next(wanted)
    if (matches(message, expected)) return message
    throw this.#unexpected(wanted(), message, differences(message, expected))
  }

  /** Consumes the next message, which must have this `type`. */
  expectMessageType<T extends (M & { readonly type: string })['type']>(
    type: T,
  ): Extract<M, { readonly type: T }> {
    const wanted = (): string => `a message of type ${show(type)}`
    const message = this.#next(wanted)
    if ((message as { readonly type?: unknown } | null)?.type === type) {
      return message as Extract<M, { readonly type: T }>
    }
    throw this.#unexpected(wanted(), message)
  }

  /** Fails if a message waits. */
  expectNoMessage(): void {
    if (this.hasMessages)
      throw this.#unexpected(
        'no message',
        this.#next(() => 'a message'),
      )
  }

  /** `wanted` is called only for a failure, because formatting a value takes longer than comparing it. */
  #next(wanted: () => string): M {
    const { waiting } = this.#cell
    const index = waiting.findIndex((entry) => messagesIn(entry).length > 0)
    if (index < 0) throw this.#failure(wanted(), 'there is none', this.#taken)
    const message = messagesIn(waiting[index])[0] as M
    waiting.splice(index, 1)
    this.#taken.push(message)
    return message
  }

  #unexpected(wanted: string, message: M, different: readonly string[] = []): TestKitError {
    return this.#failure(wanted, `got ${show(message)}`, this.#taken.slice(0, -1), different)
  }

  #failure(
    wanted: string,
    instead: string,
    before: readonly M[],
    different: readonly string[] = [],
  ): TestKitError {
    const text = expectationText({
      who: this.ref.path,
      wanted,
      instead,
      different,
      before,
      waiting: this.messages,
    })
    return new TestKitError('EXPECTATION_FAILED', text)
  }
}

/** Unwraps a mailbox entry into the message that the actor would receive. Signals yield none. */
function messagesIn(entry: unknown): readonly unknown[] {
  if (!(entry instanceof RuntimeEntry)) return [entry]
  switch (entry.type) {
    case 'Adapted':
      return [(entry.subject as (value: unknown) => unknown)(entry.value)]
    case 'Timer':
    case 'ReceiveTimeout':
      return [(entry.subject as { readonly message: unknown }).message]
    case 'Observed':
    case 'Last':
      return [entry.value]
    case 'Signal':
    case 'Terminated':
    case 'Stop':
      return []
    default:
      return entry.type satisfies never
  }
}
