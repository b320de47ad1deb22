import type { Reporter, TestModule } from 'vitest/node'

/** Prints the test files that took longest, including the time to load them. */
export default class SlowestReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    if (modules.length < 5) return
    const files = modules.map((module) => {
      const { collectDuration, duration } = module.diagnostic()
      return { name: module.relativeModuleId, seconds: (collectDuration + duration) / 1_000 }
    })
    const total = files.reduce((sum, { seconds }) => sum + seconds, 0)
    console.log(`The slowest of ${files.length} files, which took ${total.toFixed(0)} s together:`)
    for (const { name, seconds } of files.sort((a, b) => b.seconds - a.seconds).slice(0, SHOWN))
      console.log(`${seconds.toFixed(1).padStart(7)} s  ${name}`)
  }
}

const SHOWN = 30
