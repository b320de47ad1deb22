import type { ActorRef } from '@troupe/actor'
import { ActorTestKit } from './actor-test-kit.ts'
import type { Duration } from './duration.ts'
import { TestKitError } from './errors.ts'
import { indented } from './expectation-text.ts'
import { matches, show } from './matching.ts'
import { TestProbe } from './test-probe.ts'
import { wrongType } from '@troupe/actor/spi'

/**
 * The `expect` matchers for probes and kits. Await those that return a promise. Failure messages match the equivalent
 * probe methods.
 */
export interface ActorMatchers<T> {
  /** Consumes the next message, which must equal `message`. Instead of `.not`, use `toReceiveNothing`. */
  toReceive(message: MessageOf<T>, within?: Duration): Promise<void>
  /** Asserts that no message is waiting or arrives. */
  toReceiveNothing(within?: Duration): Promise<void>
  /** Asserts that the actor `ref` stops. */
  toTerminate(ref: ActorRef<never>, within?: Duration): Promise<void>
  /** Asserts, without waiting, that the probe has received `message`. */
  toHaveReceived(message: MessageOf<T>): void
  /** Asserts, without waiting, that the probe has received exactly `messages`, in order. */
  toHaveReceivedExactly(messages: readonly MessageOf<T>[]): void
  /** Asserts that the kit has no dead letters so far. */
  toHaveNoDeadLetters(): void
  /** Asserts that the kit has no unhandled messages so far. */
  toHaveNoUnhandled(): void
}

/** A probe's message type. @internal */
export type MessageOf<T> = T extends TestProbe<infer M> ? M : never

/** The `this` context of a matcher. */
interface State {
  readonly isNot?: boolean
}
interface Outcome {
  readonly pass: boolean
  readonly message: () => string
}

/** The matchers as `expect.extend` takes them. */
export interface ActorMatcherFunctions {
  toReceive(this: State, probe: unknown, message: unknown, within?: Duration): Promise<Outcome>
  toReceiveNothing(this: State, probe: unknown, within?: Duration): Promise<Outcome>
  toTerminate(
    this: State,
    probe: unknown,
    ref: ActorRef<never>,
    within?: Duration,
  ): Promise<Outcome>
  toHaveReceived(this: State, probe: unknown, message: unknown): Outcome
  toHaveReceivedExactly(this: State, probe: unknown, messages: readonly unknown[]): Outcome
  toHaveNoDeadLetters(this: State, kit: unknown): Outcome
  toHaveNoUnhandled(this: State, kit: unknown): Outcome
}

export const actorMatchers: ActorMatcherFunctions = {
  toReceive(received, message, within) {
    const probe = probeOf(received, 'toReceive')
    if (this.isNot === true) {
      throw wrongType(
        'expect(probe).not.toReceive does not say what should come instead: ' +
          'use toReceiveNothing, or take the message out with receiveMessage',
      )
    }
    return outcomeOf(probe.expectMessage(message, within), '')
  },

  toReceiveNothing(received, within) {
    const probe = probeOf(received, 'toReceiveNothing')
    return outcomeOf(
      probe.expectNoMessage(within),
      `${probe.ref.path} expected a message, but none arrived`,
    )
  },

  toTerminate(received, ref, within) {
    const probe = probeOf(received, 'toTerminate')
    return outcomeOf(
      probe.expectTerminated(ref, within),
      `${probe.ref.path} expected ${ref.path} to keep running, but it has stopped`,
    )
  },

  toHaveReceived(received, message) {
    const probe = probeOf(received, 'toHaveReceived')
    return {
      pass: probe.received.some((each) => matches(each, message)),
      message: () =>
        `${probe.ref.path} expected ${this.isNot === true ? 'not ' : ''}to have received ${show(message)}, but ${list(probe.received)}`,
    }
  },

  toHaveReceivedExactly(received, messages) {
    const probe = probeOf(received, 'toHaveReceivedExactly')
    return {
      pass: matches(probe.received, messages),
      message: () =>
        `${probe.ref.path} expected ${this.isNot === true ? 'not ' : ''}to have received exactly ${show(messages)}, but ${list(probe.received)}`,
    }
  },

  toHaveNoDeadLetters(received) {
    const { deadLetters } = kitOf(received, 'toHaveNoDeadLetters')
    const shown = deadLetters.map(
      ({ message, recipient, reason }) => `${show(message)} for ${recipient.path}: ${reason}`,
    )
    return nothingLeft(shown, 'dead letters')
  },

  toHaveNoUnhandled(received) {
    const { unhandled } = kitOf(received, 'toHaveNoUnhandled')
    const shown = unhandled.map(({ message, recipient }) => `${show(message)} by ${recipient.path}`)
    return nothingLeft(shown, 'unhandled messages')
  },
}

/** Converts an expectation into a matcher result. `otherwise` is the failure message under `.not`. */
async function outcomeOf(expectation: Promise<unknown>, otherwise: string): Promise<Outcome> {
  try {
    await expectation
    return { pass: true, message: () => otherwise }
  } catch (error) {
    if (!(error instanceof TestKitError) || error.code !== 'EXPECTATION_FAILED') throw error
    const { message } = error
    return { pass: false, message: () => message }
  }
}

function nothingLeft(shown: readonly string[], what: string): Outcome {
  return {
    pass: shown.length === 0,
    message: () =>
      shown.length === 0
        ? `expected ${what}, but there are none`
        : [`expected no ${what}, but there are ${shown.length}:`, ...shown.map(indented)].join(
            '\n',
          ),
  }
}

function list(messages: readonly unknown[]): string {
  return messages.length === 0
    ? 'received nothing'
    : ['received so far, oldest first:', ...messages.map((each) => indented(show(each)))].join('\n')
}

function probeOf(received: unknown, matcher: string): TestProbe<unknown> {
  if (received instanceof TestProbe) return received as TestProbe<unknown>
  throw wrongType(`expect(…).${matcher} is for a TestProbe, got ${show(received)}`)
}

function kitOf(received: unknown, matcher: string): ActorTestKit {
  if (received instanceof ActorTestKit) return received
  throw wrongType(`expect(…).${matcher} is for an ActorTestKit, got ${show(received)}`)
}
