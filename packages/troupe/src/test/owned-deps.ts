import { reasonOf } from '@troupe/actor'
import { isDoneWithin } from '@troupe/testkit/spi'
import { type CreatedDep, disposerOf } from '../node/disposer.ts'

/**
 * Implements `disposeDeps`. A test ends by crashing its nodes, which closes no real connection. So the test disposes
 * each dependency that its node has not, unless other tests may share it.
 */
export class OwnedDeps {
  readonly #open = new Map<object, CreatedDep>()
  readonly #factories = new Set<object>()
  readonly #warn: (text: string) => void

  constructor(warn: (text: string) => void) {
    this.#warn = warn
  }

  /** Takes over a dependency. Returns the function that disposes it, at most once. */
  readonly own = (created: CreatedDep): (() => unknown) => {
    const { dep, factory } = created
    const previous = factoryOf.get(dep)
    if (previous === undefined) {
      factoryOf.set(dep, factory)
      this.#open.set(dep, created)
      if (this.#factories.has(factory)) freshFactories.add(factory)
    } else if (previous === factory) this.#open.delete(dep)
    this.#factories.add(factory)
    return () => this.#dispose(dep)
  }

  /** Calls each factory a second time that has only run once, as with one node, to see whether it shares its result. */
  async findShared(): Promise<void> {
    const unknown = [...this.#open.values()].filter(({ factory }) => !freshFactories.has(factory))
    const again = unknown.map(async (created) => {
      const { dep, factory, node } = created
      // A factory that now throws or hangs is creating something, so it counts as fresh.
      freshFactories.add(factory)
      const second = await factory(node)
      if (second !== dep) return await disposerOf(second)?.()
      freshFactories.delete(factory)
      return this.#open.delete(dep)
    })
    if (again.length > 0) await isDoneWithin(Promise.allSettled(again), WAIT_MS)
  }

  /** Disposes what is left, on real time, after the nodes have ended. A failure is only a warning. */
  async disposeAll(): Promise<void> {
    await this.findShared()
    await Promise.all(
      [...this.#open.values()].map(async ({ name, dep }) => {
        try {
          if (await isDoneWithin(Promise.resolve(this.#dispose(dep)), WAIT_MS)) return
          this.#warn(
            `the disposer of ${name} did not finish within ${WAIT_MS} ms of the test's end. It may wait for a crashed node; await all requests, or pass disposeDeps: false`,
          )
        } catch (error) {
          this.#warn(
            `the disposer of ${name} failed at the test's end: ${reasonOf(error)}. If it closes something that nodes share, pass disposeDeps: false`,
          )
        }
      }),
    )
  }

  #dispose(dep: object): unknown {
    return this.#open.delete(dep) && disposerOf(dep)?.()
  }
}

/** The first factory that has returned each object, in any test of this process. */
const factoryOf = new WeakMap<object, object>()
/** The factories that have returned different objects within one test. */
const freshFactories = new WeakSet<object>()
const WAIT_MS = 1_000
