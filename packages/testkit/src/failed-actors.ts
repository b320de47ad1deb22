import { type ActorFailed, ActorFailedEvents, type ActorSystem, reasonOf } from '@troupe/actor'
import { Recorder } from './recorder.ts'

/** Remembers the last actors that have failed: who waits in vain mostly waits for one of them. */
export class FailedActors {
  readonly #failures: { readonly path: string; readonly cause: unknown }[] = []
  #count = 0

  /** From now on those of `system`, whose paths begin with `where`. */
  watch(system: ActorSystem, where = ''): void {
    const recorder = new Recorder<ActorFailed>('failed', ({ ref, cause }) => {
      this.#count += 1
      this.#failures.push({ path: `${where}${ref.path}`, cause })
      if (this.#failures.length > KEPT_MAX) this.#failures.shift()
    })
    system.eventStream.subscribe(ActorFailedEvents, recorder)
  }

  /** A line for each, oldest first. */
  get lines(): readonly string[] {
    return this.#failures.map(({ path, cause }) => `${path}: ${reasonOf(cause)}`)
  }

  /** How many failures there were so far. */
  get count(): number {
    return this.#count
  }

  /** For the error of a test: with the last failure as its cause, if there is one, whose stack shows the place. */
  get options(): { readonly cause?: unknown } {
    const last = this.#failures.at(-1)
    return last === undefined ? {} : { cause: last.cause }
  }
}

const KEPT_MAX = 5
