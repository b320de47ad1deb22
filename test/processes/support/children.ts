import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'

const running = new Set<ChildProcess>()

/** Registers `child` for `killChildren`. */
export function track(child: ChildProcess): void {
  // A program that could not be spawned emits no `exit`.
  if (child.pid === undefined) return
  running.add(child)
  child.once('exit', () => running.delete(child))
}

export async function killChildren(): Promise<void> {
  const exits = [...running].map((child) => once(child, 'exit'))
  for (const child of running) child.kill('SIGKILL')
  await Promise.all(exits)
}
