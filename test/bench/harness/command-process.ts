import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'

type Table = Record<string, (...args: never[]) => unknown>

export const WAIT_MS_MAX = 3_600_000

/** A child process that runs one command at a time. Its program calls `serveCommands`, which sends the first reply. */
export class CommandProcess<Commands extends Table> {
  readonly #child: ChildProcess
  readonly #exited: Promise<unknown>

  constructor(program: string, args: readonly string[]) {
    this.#child = fork(program, args)
    this.#exited = once(this.#child, 'exit')
  }

  run<Name extends keyof Commands>(
    name: Name,
    ...args: Parameters<Commands[Name]>
  ): Promise<Awaited<ReturnType<Commands[Name]>>> {
    this.#child.send([name, args])
    return this.reply()
  }

  async reply<T>(): Promise<T> {
    const replied = once(this.#child, 'message', { signal: AbortSignal.timeout(WAIT_MS_MAX) })
    const ended = this.#exited.then(() => Promise.reject(new Error('a node has exited')))
    const [{ result }] = await Promise.race([replied, ended])
    return result as T
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL')
    await this.#exited
  }
}

export function serveCommands(commands: Table): void {
  process.on('message', ([name, args]: [string, never[]]) => {
    void Promise.resolve(commands[name]!(...args)).then((result) => process.send!({ result }))
  })
  process.on('disconnect', () => process.exit())
  process.send!({})
}
