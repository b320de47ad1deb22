export class ProgressLine {
  readonly #isTerminal = process.stderr.isTTY && process.env['TERM'] !== 'dumb'
  #shownAt = performance.now()
  #phase: string | undefined

  /**
   * Shows `line`, unless another was shown just before, so it may be called often. The first line of each later `phase`
   * is always shown.
   */
  show(line: string, phase = ''): void {
    const { stderr } = process
    const isTerminal = this.#isTerminal
    const now = performance.now()
    const isNew = phase !== this.#phase && (isTerminal || this.#phase !== undefined)
    if (!isNew && now - this.#shownAt < (isTerminal ? 100 : 5_000)) return
    this.#shownAt = now
    this.#phase = phase
    stderr.write(isTerminal ? CLEAR + line.slice(0, (stderr.columns || 80) - 1) : `${line}\n`)
  }

  /** Erases the line. Call it before any other output. */
  clear(): void {
    if (this.#isTerminal) process.stderr.write(CLEAR)
  }
}

const CLEAR = '\r\u001B[K'
