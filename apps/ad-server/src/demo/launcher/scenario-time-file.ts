import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Drive } from '../scenario/traffic.ts'

/**
 * Saves the scenario (simulated) time in the data folder. The next run must resume from that time, because budgets are
 * stored per simulated day.
 */
export class ScenarioTime {
  readonly #file: string
  readonly #scenario: string

  constructor(folder: string, scenario: string) {
    this.#file = join(folder, 'scenario-time.json')
    this.#scenario = scenario
  }

  /**
   * Returns a copy of `drive` that starts at the saved time, or `drive` itself if no time is saved for this scenario.
   */
  resume(drive: Drive): Drive {
    const startMs = this.#read()
    if (startMs === undefined) return drive
    const { scenarioOn, traffic } = drive
    return { ...drive, scenario: scenarioOn(startMs), traffic: { ...traffic, startMs } }
  }

  keep(scenarioMs: number): void {
    const text = JSON.stringify({ scenario: this.#scenario, scenarioMs: Math.floor(scenarioMs) })
    try {
      writeFileSync(`${this.#file}.new`, text)
      renameSync(`${this.#file}.new`, this.#file)
    } catch {
      // Ignore write errors, such as a full disk. The next run resumes from the last saved time.
    }
  }

  #read(): number | undefined {
    try {
      const { scenario, scenarioMs } = JSON.parse(readFileSync(this.#file, 'utf8')) as {
        readonly scenario?: unknown
        readonly scenarioMs?: unknown
      }
      return scenario === this.#scenario && Number.isSafeInteger(scenarioMs)
        ? (scenarioMs as number)
        : undefined
    } catch {
      return undefined
    }
  }
}
