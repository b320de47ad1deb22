import { checkKnownOptions } from '@troupe/actor/spi'
import {
  isUntimed,
  type ReadConsistency,
  readLocal,
  type WriteConsistency,
  writeLocal,
} from '../consistency.ts'
import { ReplicatorError } from '../errors.ts'
import type { AnyKey } from '../key.ts'
import type { Replicator } from '../replicator.ts'
import type { ReplicatorActor } from '../replicator-actor.ts'
import {
  deleteReply,
  type DeleteResult,
  type ReadResult,
  type ShortfallReason,
  updateReply,
  valueReply,
} from '../replies.ts'
import { isRuntimeKey } from '../settings.ts'
import { WatchedCall } from './watched-call.ts'

type Modify = (value: never) => unknown

interface Options<Level> {
  readonly consistency?: Level
  readonly readFirst?: ReadConsistency
}

/**
 * Turns the replicator's results into the promises of `get`, `update` and `delete`. A write resolves only if it was
 * applied on this node, and without a timeout only if it was confirmed. The replies are untyped.
 */
export class Calls {
  readonly #actor: ReplicatorActor
  readonly #replicator: Replicator
  readonly #allowsUntimed: boolean

  constructor(actor: ReplicatorActor, { allowsUntimed }: { readonly allowsUntimed: boolean }) {
    this.#actor = actor
    this.#replicator = actor.replicator
    this.#allowsUntimed = allowsUntimed
  }

  get(key: AnyKey, options: Options<ReadConsistency>): Promise<unknown> {
    try {
      const level = levelOf(options, readLocal, OPTIONS)
      if (level.type === 'ReadLocal' && this.#actor.loading === undefined)
        return Promise.resolve(this.#valueReply(key))
      const reply = this.#read(key, level).then(() => this.#valueReply(key))
      return this.#watch(key, reply)
    } catch (error) {
      return this.#watch(key, Promise.reject(error as Error))
    }
  }

  update(key: AnyKey, modify: Modify, options: Options<WriteConsistency>): Promise<unknown> {
    try {
      const level = this.#writeLevelOf(key, options, UPDATE_OPTIONS)
      const { readFirst } = options
      // The usual update cannot reject once it is applied, so it needs no watching.
      if (readFirst === undefined && this.#actor.loading === undefined && !isUntimed(level))
        return this.#update(key, modify, level)
      return this.#watch(key, this.#updateWhenReady(key, modify, level, readFirst))
    } catch (error) {
      return this.#watch(key, Promise.reject(error as Error))
    }
  }

  delete(key: AnyKey, options: Options<WriteConsistency>): Promise<unknown> {
    try {
      const level = this.#writeLevelOf(key, options, OPTIONS)
      const reply = this.#actor.whenLoaded(() => this.#delete(key, level))
      return this.#watch(key, reply)
    } catch (error) {
      return this.#watch(key, Promise.reject(error as Error))
    }
  }

  /** Merges the values of as many replicas as `level` requires into the local one. */
  async #read(key: AnyKey, level: ReadConsistency): Promise<void> {
    const result = await this.#actor.whenLoaded(
      () => new Promise<ReadResult>((resolve) => this.#replicator.read(key, level, resolve)),
    )
    if (result.type === 'Shortfall') throw readFailedError(key, result.reason)
  }

  #valueReply(key: AnyKey): unknown {
    return this.#replicator.guardReply(valueReply(key, this.#replicator.findEntry(key)))
  }

  #updateWhenReady(
    key: AnyKey,
    modify: Modify,
    level: WriteConsistency,
    readFirst: ReadConsistency | undefined,
  ): Promise<unknown> {
    const update = (): Promise<unknown> => this.#update(key, modify, level)
    if (readFirst === undefined) return this.#actor.whenLoaded(update)
    return this.#read(key, readFirst).then(update)
  }

  /** Applies the update, or throws. */
  #update(key: AnyKey, modify: Modify, level: WriteConsistency): Promise<unknown> {
    const { promise, resolve, reject } = Promise.withResolvers()
    const failure = this.#replicator.update(key, modify, level, (result) => {
      const error = this.#checkConfirmed(key, level, result)
      if (error === undefined) resolve(this.#replicator.guardReply(updateReply(key, result)))
      else this.#afterHandover(() => reject(error))
    })
    if (failure === undefined) return promise
    throw failure.type === 'Deleted' ? deletedError(key) : failure.cause
  }

  #delete(key: AnyKey, level: WriteConsistency): Promise<unknown> {
    return new Promise((resolve, reject) =>
      this.#replicator.delete(key, level, (result) => {
        const error = this.#checkConfirmed(key, level, result)
        if (error === undefined) resolve(deleteReply(key, result))
        else this.#afterHandover(() => reject(error))
      }),
    )
  }

  /** Delays a rejection on an evicted node. If nothing catches it, it ends the process, and the handover with it. */
  #afterHandover(reject: () => void): void {
    const handover = this.#replicator.evictedSender?.whenEnded
    if (handover === undefined) reject()
    else void handover.then(reject)
  }

  /** Returns the error of an unconfirmed write without a timeout. Logs any other unconfirmed write, which resolves. */
  #checkConfirmed(key: AnyKey, level: WriteConsistency, result: DeleteResult): Error | undefined {
    if (result.type === 'Success' || result.type === 'Deleted') return undefined
    const { env } = this.#replicator.parts
    if (isUntimed(level)) return unconfirmedError(key, env.hasLeft())
    const reason = result.type === 'Shortfall' ? result.reason : result.type
    if (!isRuntimeKey(key.name)) env.limitedLog.warn({ key: key.name, reason }, UNCONFIRMED)
    return undefined
  }

  #writeLevelOf(key: AnyKey, options: Options<WriteConsistency>, known: object): WriteConsistency {
    const level = levelOf(options, writeLocal, known)
    if (this.#allowsUntimed || !isUntimed(level)) return level
    throw new ReplicatorError(
      'INVALID_CONSISTENCY',
      `${key.name} was not changed: in an entity, writeMajority needs a timeoutMs, because a run that waits too long is repeated, and would write again. Use writeMajority({ timeoutMs: 5_000 }), and check the reply's type`,
    )
  }

  #watch(key: AnyKey, reply: Promise<unknown>): Promise<unknown> {
    return WatchedCall.of(reply, (err) =>
      // A caller in JavaScript may have passed no key.
      this.#replicator.parts.env.callbackLog?.error({ key: key?.name, err }, NOT_AWAITED),
    )
  }
}

/** Returns the consistency level. Throws on unknown options, since a typo would silently select the local level. */
function levelOf<Level>(options: Options<Level>, otherwise: Level, known: object): Level {
  checkKnownOptions(options, known, ReplicatorError)
  return options.consistency ?? otherwise
}

function readFailedError({ name }: AnyKey, reason: ShortfallReason): ReplicatorError {
  const why = reason === 'Timeout' ? 'replied within timeoutMs' : 'are available'
  return new ReplicatorError(
    'READ_FAILED',
    `the read of ${name} failed, because too few replicas ${why}. Nothing was changed, so the call can be repeated`,
  )
}

function deletedError({ name }: AnyKey): ReplicatorError {
  return new ReplicatorError(
    'KEY_DELETED',
    `${name} was deleted, so the update changed nothing. To use a name again, empty its key with an update instead of deleting it`,
  )
}

function unconfirmedError({ name }: AnyKey, hasLeft: boolean): ReplicatorError {
  const why = hasLeft
    ? 'this node has left the cluster'
    : 'the other members refused it or are leaving. Their logs name the reason'
  return new ReplicatorError(
    'NOT_CONFIRMED',
    `no majority confirmed the write to ${name}, because ${why}. It may still take effect, so repeat it only if applying it twice is harmless`,
  )
}

const OPTIONS = { consistency: true }
const UPDATE_OPTIONS = { consistency: true, readFirst: true }
const NOT_AWAITED = 'replicated data call failed, and nothing awaits it'
const UNCONFIRMED =
  'replicated write is not confirmed. It is applied on this node, and can be lost with it. Do not repeat an increment'
