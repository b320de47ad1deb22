import { reasonOf } from '@troupe/actor'
import { setImmediate } from 'node:timers'

/**
 * Throws a disposal error so that its message stays visible.
 *
 * If the `await using` block also threw, transpiled code wraps both errors in a new error without a message, and then
 * assigns the new error's `suppressed` property. A temporary setter for that property copies both messages into the new
 * error. A native SuppressedError (Node.js 24) calls no setter, so in that case the disposal error is printed.
 */
export function throwDescribed(error: unknown): never {
  function set(this: Error & { error?: unknown }, value: unknown): void {
    const own = { value, writable: true, enumerable: true, configurable: true }
    Object.defineProperty(this, 'suppressed', own)
    if (this.error !== error) return
    this.message = `${reasonOf(error)}\nThe test failed too: ${reasonOf(value)}`
    const frames = String((value as Error | undefined)?.stack).match(/(\n +at .*)+$/)?.[0] ?? ''
    this.stack = `${this.name}: ${this.message}${frames}`
  }
  if ('SuppressedError' in globalThis)
    globalThis.console.error(`The test app failed when it stopped: ${reasonOf(error)}`)
  else if (Reflect.defineProperty(Error.prototype, 'suppressed', { set, configurable: true }))
    setImmediate(() => Reflect.deleteProperty(Error.prototype, 'suppressed'))
  throw error
}
