import { ActorSystem, type ActorSystemOptions, Behaviors } from '@troupe/actor'
import { CapturedLogs } from '@troupe/testkit'
import { onTestFinished } from 'vitest'

/** A system on the Node.js platform that terminates with the test. */
export function realSystem(options: ActorSystemOptions = {}) {
  const logs = new CapturedLogs()
  const system = ActorSystem.create(Behaviors.empty, 'test', { logger: logs.logger, ...options })
  onTestFinished(() => system.terminate())
  return { system, logs }
}
