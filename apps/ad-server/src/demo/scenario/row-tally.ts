import type { RowCounts } from './traffic.ts'

/** Counts the rows of one recorded file. Each row is either used or refused, never both. */
export class RowTally {
  readonly file: string
  readonly #refused = new Map<string, number>()
  #used = 0
  /** Warnings for the user, such as one example of each kind of malformed row. */
  readonly problems: string[] = []

  constructor(file: string) {
    this.file = file
  }

  get used(): number {
    return this.#used
  }

  use(): void {
    this.#used++
  }

  /** Counts a rejected row. `reason` must not contain row data, because rows are counted per distinct reason. */
  refuse(reason: string): undefined {
    this.#refused.set(reason, (this.#refused.get(reason) ?? 0) + 1)
  }

  malformed(line: number, reason: string, detail: string): undefined {
    if (!this.#refused.has(reason)) this.problems.push(`${this.file}:${line}: ${reason}: ${detail}`)
    this.refuse(reason)
  }

  counts(): RowCounts {
    const refused = Object.fromEntries([...this.#refused].sort(([, a], [, b]) => b - a))
    const read = [...this.#refused.values()].reduce((sum, count) => sum + count, this.#used)
    return { file: this.file, read, used: this.#used, refused }
  }
}
