import type { TimerService, TimerTask } from '@troupe/actor'
import { isApp, isRuntime } from './heap-figures.ts'

/** Counts the timers that start during `work` and outlive it, grouped by the source line that started them. */
export async function timerOrigins(
  services: readonly TimerService[],
  work: () => Promise<void>,
): Promise<readonly (readonly [line: string, count: number])[]> {
  const origins = new WeakMap<TimerTask, Error>()
  // The patched `timers.start` is never restored, because the leak check has failed and these nodes are about to stop.
  for (const timers of services) {
    const start = timers.start.bind(timers)
    timers.start = (task, delayMs): void => {
      if (!origins.has(task)) origins.set(task, new Error())
      start(task, delayMs)
    }
  }
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 30
  await Promise.allSettled([work()])
  Error.stackTraceLimit = stackTraceLimit
  const counts = new Map<string, number>()
  for (const task of services.flatMap((timers) => [...timers.running()])) {
    const frames = (origins.get(task)?.stack ?? '').replace(FROM_KIT, '').matchAll(FRAME)
    const lines = [...frames].map(([, line]) => line as string)
    const line = lines.find(isApp) ?? lines.find((each) => !isRuntime(each))
    if (line !== undefined) counts.set(line, (counts.get(line) ?? 0) + 1)
  }
  return [...counts].sort(([, a], [, b]) => b - a)
}

/**
 * Matches a stack trace from the simulator's first frame to the end. That part includes the test's own frames, which
 * must not count as a timer's origin.
 */
const FROM_KIT = /testkit[/\\]\w+[/\\]cluster[/\\](world|fast-forward)\..*/s
const FRAME = /^ +at (?!async )(?:.*? \()?(.+:\d+):\d+\)?$/gm
