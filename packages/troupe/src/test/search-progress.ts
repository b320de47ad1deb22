/** Returns a function that prints its line at most every ten seconds of real time, and only in a terminal. */
export function searchProgress(): (line: string) => void {
  const { env, stderr } = process
  // Workers of Vitest and `node --test` write to a pipe. These variables indicate that the test runner has a terminal.
  const isTerminal =
    stderr.isTTY || env['FORCE_TTY'] || (env['NODE_TEST_CONTEXT'] && env['FORCE_COLOR'])
  // Captured now, because a run replaces it with virtual time.
  const uptime = process.uptime.bind(process)
  let shownAt = uptime()
  return (line) => {
    if (!isTerminal || uptime() - shownAt < 10) return
    shownAt = uptime()
    globalThis.console.error(line)
  }
}
