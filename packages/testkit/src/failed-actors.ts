import { type ActorFailed, ActorFailedEvents, type ActorSystem } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import { Recorder } from './recorder.ts'

/** Records the latest actor failures, the usual cause of a missing reply. */
export class FailedActors {
  readonly #failures: { readonly path: string; readonly cause: unknown }[] = []
  #count = 0

  /** Records the failures in `system`, prefixing each path with `where`. */
  watch(system: ActorSystem, where = ''): void {
    const recorder = new Recorder<ActorFailed>('failed', ({ ref, cause }) => {
      this.#count += 1
      this.#failures.push({ path: `${where}${ref.path}`, cause })
      if (this.#failures.length > KEPT_MAX) this.#failures.shift()
    })
    system.eventStream.subscribe(ActorFailedEvents, recorder)
  }

  /** One line per failure, oldest first. */
  get lines(): readonly string[] {
    return this.#failures.map(({ path, cause }) => `${path}: ${reasonOf(cause)}`)
  }

  get count(): number {
    return this.#count
  }

  /** Error options with the latest failure, if any, as `cause`, so that reports show its stack. */
  get options(): { readonly cause?: unknown } {
    const last = this.#failures.at(-1)
    return last === undefined ? {} : { cause: last.cause }
  }
}

const KEPT_MAX = 5
