/**
 * Checks whether the original parent `pid` still runs, also on Windows, where `process.ppid` never changes. A thread
 * evaluates this function's source, so it must use only globals.
 */
export function hasParent(pid: number): boolean {
  try {
    return process.ppid === pid && process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH'
  }
}
