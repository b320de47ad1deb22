import { unknownOptionText } from '@troupe/actor/spi'
import { ShardingError } from '../errors.ts'

/** Settings of a `ShardingProducerController`. Invalid values throw INVALID_SETTING. */
export interface ShardingProducerSettings {
  /**
   * The maximum number of unconfirmed messages across all entities; further ones are refused. After a node crashes,
   * messages for its entities fill this buffer until they restart.
   */
  readonly bufferMax: number
  /** The maximum number of unconfirmed messages in flight to one entity. */
  readonly windowMax: number
  /** Milliseconds without a confirmation before the entity is asked which messages to resend. Doubles each time. */
  readonly resendMinMs: number
  /** The upper limit for the doubling of `resendMinMs`, in milliseconds. */
  readonly resendMaxMs: number
  /** Milliseconds after which an idle entity without unconfirmed messages is no longer tracked. */
  readonly forgetAfterMs: number
  /** Milliseconds before a request to the durable queue is retried. */
  readonly queueTimeoutMs: number
  /** The number of attempts per durable queue request before the controller fails with QUEUE_FAILED. */
  readonly queueAttempts: number
}

/** The defaults for omitted producer controller settings. */
export const defaultShardingProducerSettings: ShardingProducerSettings = {
  bufferMax: 10_000,
  windowMax: 50,
  resendMinMs: 2_000,
  resendMaxMs: 10_000,
  forgetAfterMs: 120_000,
  queueTimeoutMs: 3_000,
  queueAttempts: 10,
}

/** Fills in defaults, and throws on invalid values or unknown names. */
export function shardingProducerSettings(
  overrides: Partial<ShardingProducerSettings> = {},
): ShardingProducerSettings {
  const settings = { ...defaultShardingProducerSettings, ...overrides }
  for (const [name, value] of Object.entries(settings)) {
    if (!(name in defaultShardingProducerSettings))
      throwInvalid(unknownOptionText(name, defaultShardingProducerSettings))
    const isCount = COUNTS.has(name)
    if (Number.isFinite(value) && value > 0 && (!isCount || Number.isSafeInteger(value))) continue
    throwInvalid(`${name} must be a ${isCount ? 'whole ' : ''}number > 0, got ${String(value)}`)
  }
  const { resendMinMs, resendMaxMs } = settings
  if (resendMaxMs < resendMinMs) {
    throwInvalid(`resendMaxMs must be a number >= ${resendMinMs}, got ${resendMaxMs}`)
  }
  return settings
}

function throwInvalid(message: string): never {
  throw new ShardingError('INVALID_SETTING', message)
}

const COUNTS: ReadonlySet<string> = new Set(['bufferMax', 'windowMax', 'queueAttempts'])
