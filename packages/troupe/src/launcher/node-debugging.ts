import { type Clock, nodePlatform, type Platform } from '@troupe/actor'
import { runOutsideAsyncContext, TimerWheel } from '@troupe/actor/spi'
import { expectDebugger } from '../crash-guard/watchdog.ts'
import { TroupeError } from '../errors.ts'
import { hostMs } from './debugging.ts'
import { inspectorPort } from './inspect-flags.ts'
import { firstGrant, type Grant, timeOf } from './shared-clock.ts'

/** Opens the inspector and returns its port. An inspector that an editor has already opened stays as it is. */
export function openInspector(port: number): number {
  const inspector = process.getBuiltinModule('node:inspector')
  expectDebugger()
  if (inspectorPort() === undefined) inspector.open(port, '127.0.0.1')
  // Close the inspector at exit, or Node.js would wait for the debugger, stopping the cluster's clock.
  process.on('exit', () => inspector.close())
  const opened = inspectorPort()
  if (opened !== undefined) return opened
  throw new TroupeError(
    'START_FAILED',
    `cannot open the inspector port ${port}; stop the program that holds it, or choose another first port with --inspect-port`,
  )
}

export class GrantedClock implements Clock {
  grant: Grant = firstGrant(-Infinity)
  #latest = -Infinity

  monotonicMs(): number {
    return (this.#latest = Math.max(this.#latest, timeOf(this.grant, hostMs())))
  }

  wallMs(): number {
    return Date.now() - Math.floor(hostMs() - this.monotonicMs() - this.grant.caughtUpMs)
  }

  platform(): Platform {
    const timers = new TimerWheel(this, (delayMs, fire) => {
      const timer = runOutsideAsyncContext(() => setTimeout(fire, delayMs))
      return () => clearTimeout(timer)
    })
    return { ...nodePlatform(), clock: this, timers }
  }
}
