import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Drive } from '../scenario/traffic.ts'

/**
 * Keeps in the data folder how far its scenario has come. Budgets belong to days of the scenario, so a
 * run that finds those of an earlier one has to go on where that one has ended.
 */
export class ScenarioTime {
  readonly #file: string
  readonly #scenario: string

  constructor(folder: string, scenario: string) {
    this.#file = join(folder, 'scenario-time.json')
    this.#scenario = scenario
  }

  /** The same drive from the kept moment on; from its beginning when nothing is known of this scenario. */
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
      // A full disk stops no run: the next one begins a little earlier.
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
