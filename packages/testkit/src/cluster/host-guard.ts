import { TestKitError } from '../errors.ts'
import {
  builtins,
  builtinTimers,
  scheduler,
  type VirtualGlobals,
  VirtualTimeout,
} from './virtual-process.ts'

/**
 * Keeps simulated code from learning anything of the real world.
 *
 * While a world runs, the clocks, timers and random numbers of the host throw when they are called:
 * one reading of the real clock, and the same seed no longer gives the same run. The first violation
 * is also reported, because an actor that fails only stops, and the test might not look.
 *
 * Whoever runs the tests needs the real clock meanwhile, so calls from vitest and from inside Node.js
 * pass, and so do those of a real actor system from before the world began, which may have just ended
 * and still have a turn or a timer to go. What code took out of the globals before is out of reach.
 */
export class HostGuard {
  readonly #report: (error: Error) => void
  readonly #virtual: VirtualGlobals | undefined
  readonly #isServerBusy: () => boolean
  #isSuspended = false

  /** With `virtual`, simulated code gets its replacements instead of an error. */
  constructor(
    report: (error: Error) => void,
    virtual?: VirtualGlobals,
    isServerBusy: () => boolean = () => false,
  ) {
    this.#isServerBusy = isServerBusy
    this.#virtual = virtual
    this.#report = report
  }

  /** Guards from now on; returns how to end it. A host that is guarded already is left as it is. */
  enter(): () => void {
    if (Object.hasOwn(globalThis.Math, GUARDED)) return () => {}
    const undo: (() => void)[] = []
    const replace = (owner: object, key: PropertyKey, value: unknown): void => {
      const before = Object.getOwnPropertyDescriptor(owner, key)
      Object.defineProperty(owner, key, {
        value,
        configurable: true,
        writable: true,
        enumerable: before?.enumerable ?? false,
      })
      undo.push(() => {
        if (before === undefined) Reflect.deleteProperty(owner, key)
        else Object.defineProperty(owner, key, before)
      })
    }
    const intercept = (owner: object, key: string, name: string): void => {
      const real = Reflect.get(owner, key) as unknown
      if (typeof real !== 'function') return
      replace(owner, key, (...args: unknown[]): unknown =>
        Reflect.apply(this.#check(`${name}()`)?.functions[name] ?? real, owner, args),
      )
    }
    replace(globalThis.Math, GUARDED, true)
    for (const [name, keys] of FORBIDDEN) {
      const owner = name === '' ? globalThis : (Reflect.get(globalThis, name) as object | undefined)
      if (owner === undefined) continue
      for (const key of keys) intercept(owner, key, name === '' ? key : `${name}.${key}`)
    }
    if (this.#virtual !== undefined) {
      const now = (globalThis as { Temporal?: { Now?: object } }).Temporal?.Now ?? {}
      for (const key of Object.getOwnPropertyNames(now)) intercept(now, key, `Temporal.Now.${key}`)
      intercept(builtins, 'randomUUID', 'crypto.randomUUID')
      intercept(builtins, 'sleep', 'sleep')
      intercept(AbortSignal, 'timeout', 'AbortSignal.timeout')
      intercept(builtins, 'every', 'every')
      intercept(scheduler, 'wait', 'scheduler.wait')
      for (const key of ['setTimeout', 'setInterval']) intercept(builtinTimers, key, key)
      for (const owner of [globalThis, builtinTimers]) {
        for (const key of ['clearTimeout', 'clearInterval', 'clearImmediate']) {
          const real = Reflect.get(owner, key) as (timer: unknown) => void
          replace(owner, key, (timer: unknown) =>
            timer instanceof VirtualTimeout ? void timer.close() : real(timer),
          )
        }
      }
    }
    replace(globalThis, 'Date', this.#guardedDate(Reflect.get(globalThis, 'Date') as object))
    return () => {
      for (const each of undo.reverse()) each()
    }
  }

  /** Allows everything while no simulated code runs: a mock server in this process may use the real clock. */
  async suspendFor<T>(work: Promise<T>): Promise<T> {
    this.#isSuspended = true
    try {
      return await work
    } finally {
      this.#isSuspended = false
    }
  }

  #guardedDate(real: object): unknown {
    return new Proxy(real as new (...args: unknown[]) => object, {
      construct: (target, args, newTarget) => {
        const virtual = args.length === 0 ? this.#check('new Date()') : undefined
        return Reflect.construct(
          target,
          virtual === undefined ? args : [virtual.wallMs()],
          newTarget,
        ) as object
      },
      apply: (target, self, args) => {
        const virtual = this.#check('Date()')
        if (virtual !== undefined) return (new target(virtual.wallMs()) as Date).toString()
        return Reflect.apply(target as unknown as (...each: unknown[]) => unknown, self, args)
      },
    })
  }

  /** Returns the replacements if the call is to use them, undefined if it is to be real; or throws. */
  #check(what: string): VirtualGlobals | undefined {
    if (this.#isSuspended) return undefined
    // A mock server in this process needs real timers to reply.
    if (this.#virtual?.isOnNode !== true && this.#isServerBusy()) return undefined
    const error = new TestKitError(
      'REAL_WORLD_IN_SIMULATION',
      `${what} was called in a simulation, which makes it nondeterministic; take time, randomness and timers from system.platform ` +
        '(or from `clock` and `random` of the simulation)',
    )
    if (isOurs(error.stack ?? '')) return undefined
    if (this.#virtual !== undefined) return this.#virtual
    this.#report(error)
    throw error
  }
}

/** Whether the caller belongs to the host, to the test runner, or to a system that runs for real. */
function isOurs(stack: string): boolean {
  const frames = stack.split('\n').filter((line) => /^\s+at /.test(line))
  const caller = frames.find((line) => !OWN_FILES.test(line))
  if (caller === undefined || HOSTS.test(caller)) return true
  return REAL_PLATFORM.test(caller) && !MAKES_PLATFORM.test(stack)
}

const FORBIDDEN: readonly (readonly [owner: string, keys: readonly string[]])[] = [
  ['', ['setTimeout', 'setInterval', 'setImmediate']],
  ['Date', ['now']],
  ['Math', ['random']],
  ['performance', ['now']],
  ['crypto', ['getRandomValues', 'randomUUID']],
]
const GUARDED = Symbol.for('troupe.testkit.guarded')
const OWN_FILES = /host-guard|virtual-process/
const HOSTS = /\bnode:|[\\/]node_modules[\\/](?:@?vitest|@jest|jest-(?!mock)[^\\/]+)[\\/]/
const REAL_PLATFORM = /[\\/]node-platform\.[jt]s\b/
/** A system that is made for real in the midst of a world is a mistake. */
const MAKES_PLATFORM = /\bat nodePlatform \(/
