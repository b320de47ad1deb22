/**
 * Checks whether the original parent `pid` still runs. Also works on Windows, where `process.ppid` never changes. A
 * worker thread evaluates this function's source, so the function must use only globals.
 */
export function hasParent(pid: number): boolean {
  try {
    return process.ppid === pid && process.kill(pid, 0)
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH'
  }
}
