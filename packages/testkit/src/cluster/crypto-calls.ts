/** Distinguishes asynchronous `node:crypto` calls from blocking ones, which create the same async resources. */
import nodeCrypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'

/** Whether the running call of `node:crypto` has a callback. */
export function isCallbackCall(): boolean {
  if (hasCallback !== undefined) return hasCallback
  // A module may hold an unwrapped function from before the test, so inspect the stack.
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 20
  const frames = String(new Error().stack).split('\n')
  Error.stackTraceLimit = stackTraceLimit
  const ofNode = frames.slice(frames.findIndex(isOfNode))
  const caller = ofNode.findIndex((frame) => !isOfNode(frame))
  // A call directly from `new Promise` indicates `promisify`.
  return (
    ofNode.slice(0, caller).some((frame) => ALWAYS_CALLS_BACK.test(frame)) ||
    /^\s*at new Promise\b/.test(ofNode[caller] ?? '')
  )
}

/** Wraps the functions with optional callbacks, permanently: updating ES module bindings for each run is too slow. */
export function watchCryptoCalls(): void {
  if (isWatching) return
  isWatching = true
  for (const key of OPTIONAL_CALLBACK) {
    const real: unknown = Reflect.get(nodeCrypto, key)
    if (typeof real === 'function') Reflect.set(nodeCrypto, key, new Proxy(real, { apply }))
  }
  syncBuiltinESMExports()
}

function apply(real: () => unknown, self: unknown, args: unknown[]): unknown {
  hasCallback = typeof args.at(-1) === 'function'
  try {
    return Reflect.apply(real, self, args)
  } finally {
    hasCallback = undefined
  }
}

function isOfNode(frame: string): boolean {
  return /[ (]node:/.test(frame)
}

let isWatching = false
let hasCallback: boolean | undefined

const OPTIONAL_CALLBACK = ['sign', 'verify', 'diffieHellman', 'encapsulate', 'decapsulate']
/**
 * Matches stack frames of always-asynchronous functions. Asynchronous `randomBytes` and `randomInt` use `randomFill`.
 */
const ALWAYS_CALLS_BACK =
  /at (\S+\.)?(argon2|checkPrime|generateKey|generateKeyPair|generatePrime|hkdf|pbkdf2|randomFill|scrypt) /
