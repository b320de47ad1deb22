import { checkKnownOptions } from '@troupe/actor/spi'
import { type Duration, durationMs } from '../duration.ts'
import { TroupeError } from '../errors.ts'

interface Options {
  readonly attempts?: number
  readonly timeout?: Duration
  readonly concurrency?: number
  readonly run: (task: never) => unknown
  readonly failed?: (self: never, error: Error, key: string) => unknown
}

export interface CheckedTask {
  readonly run: (task: unknown) => unknown
  readonly failed: ((self: unknown, error: Error, key: string) => unknown) | undefined
  readonly attempts: number
  readonly timeoutMs: number | undefined
  readonly concurrency: number
}

export function checkTask(type: string, name: string, options: Options | undefined): CheckedTask {
  const refuse = (problem: string): never => {
    throw new TroupeError('INVALID_DEFINITION', `entity ${type}: tasks.${name}${problem}`)
  }
  if (typeof options !== 'object' || options === null) return refuse(' must be { run }')
  checkKnownOptions(options, OPTIONS, TroupeError)
  const { run, failed, timeout, attempts = Infinity, concurrency = CONCURRENCY } = options
  if (typeof run !== 'function') refuse('.run must be a function')
  if (failed !== undefined && typeof failed !== 'function') refuse('.failed must be a function')
  if (attempts !== Infinity && !isCount(attempts))
    refuse(`.attempts must be a whole number of at least 1, got ${String(attempts)}`)
  if (!isCount(concurrency))
    refuse(`.concurrency must be a whole number of at least 1, got ${String(concurrency)}`)
  const setting = `tasks.${name}.timeout of ${type}`
  const timeoutMs = timeout === undefined ? undefined : durationMs(timeout, setting, 1)
  const code = { run: run.bind(options), failed: failed?.bind(options) }
  return { ...code, attempts, timeoutMs, concurrency } as CheckedTask
}

function isCount(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 1
}

const CONCURRENCY = 256
const OPTIONS: Readonly<Record<keyof Options, true>> = {
  run: true,
  failed: true,
  attempts: true,
  timeout: true,
  concurrency: true,
}
