import { ActorError } from '../base/errors.ts'

/** Settings of a producer controller. Invalid values throw INVALID_SETTING. */
export interface ProducerControllerSettings {
  /** The interval at which a session's first message is resent until the consumer responds, in milliseconds. */
  readonly resendFirstMs: number
  /**
   * The maximum number of messages that a consumer can request ahead, whatever its window. It also limits the chunks
   * per message; larger messages are dropped (MessageTooLarge).
   */
  readonly bufferMax: number
  /** The timeout after which a durable queue call is retried, in milliseconds. */
  readonly queueTimeoutMs: number
  /** The number of attempts per durable queue call before the controller fails with QUEUE_FAILED. */
  readonly queueAttempts: number
}

/** The default settings of a producer controller. */
export const defaultProducerControllerSettings: ProducerControllerSettings = {
  resendFirstMs: 1_000,
  bufferMax: 1_000,
  queueTimeoutMs: 3_000,
  queueAttempts: 10,
}

/** Settings of a consumer controller. Invalid values throw INVALID_SETTING. */
export interface ConsumerControllerSettings {
  /**
   * The maximum number of messages in flight or buffered for the consumer. Confirmations that the producer has not
   * requested are batched, and can lag by half of this window or by 2 s.
   */
  readonly flowControlWindow: number
  /** How long to wait for a message before requesting a resend, in milliseconds. It doubles each time. */
  readonly resendIntervalMinMs: number
  /** The maximum interval between resend requests, in milliseconds. */
  readonly resendIntervalMaxMs: number
  /**
   * Disables resending, so the producer retains no sent messages. Use it for messages that are useless when late. Do
   * not combine it with chunking.
   */
  readonly onlyFlowControl: boolean
  /** The maximum number of buffered messages, and of chunks per message. */
  readonly bufferMax: number
}

/** The default settings of a consumer controller. */
export const defaultConsumerControllerSettings: ConsumerControllerSettings = {
  flowControlWindow: 50,
  resendIntervalMinMs: 2_000,
  resendIntervalMaxMs: 30_000,
  onlyFlowControl: false,
  bufferMax: 1_000,
}

/** Applies defaults and validates the settings. */
export function producerControllerSettings(
  overrides: Partial<ProducerControllerSettings> = {},
): ProducerControllerSettings {
  const settings = { ...defaultProducerControllerSettings, ...overrides }
  checkAtLeast('resendFirstMs', settings.resendFirstMs, 1)
  checkPositiveInteger('bufferMax', settings.bufferMax)
  checkAtLeast('queueTimeoutMs', settings.queueTimeoutMs, 1)
  checkPositiveInteger('queueAttempts', settings.queueAttempts)
  return settings
}

/** Applies defaults and validates the settings. */
export function consumerControllerSettings(
  overrides: Partial<ConsumerControllerSettings> = {},
): ConsumerControllerSettings {
  const settings = { ...defaultConsumerControllerSettings, ...overrides }
  checkPositiveInteger('flowControlWindow', settings.flowControlWindow)
  checkPositiveInteger('bufferMax', settings.bufferMax)
  checkAtLeast('resendIntervalMinMs', settings.resendIntervalMinMs, 1)
  checkAtLeast('resendIntervalMaxMs', settings.resendIntervalMaxMs, settings.resendIntervalMinMs)
  checkAtLeast('bufferMax', settings.bufferMax, settings.flowControlWindow)
  return settings
}

function checkPositiveInteger(name: string, value: number): void {
  if (!Number.isSafeInteger(value)) throwInvalidSetting(name, 'a whole number', value)
  checkAtLeast(name, value, 1)
}

function checkAtLeast(name: string, value: number, min: number): void {
  if (!(value >= min && value < Infinity)) throwInvalidSetting(name, `a number >= ${min}`, value)
}

function throwInvalidSetting(name: string, expected: string, value: number): never {
  throw new ActorError('INVALID_SETTING', `${name} must be ${expected}, got ${value}`)
}
