import { reasonOf } from '@troupe/actor/spi'
import { isDoneWithin } from '@troupe/testkit/spi'
import { type CreatedDep, disposerOf } from '../node/disposer.ts'

/**
 * Implements `disposeDeps`. A test ends by crashing its nodes, which leaves their dependencies' connections open. This
 * class disposes the crashed nodes' dependencies, except those that tests may share.
 */
export class OwnedDeps {
  readonly #open = new Map<object, CreatedDep>()
  readonly #factories = new Set<object>()

  /** Tracks a dependency, and returns a function that disposes it at most once. */
  readonly own = (created: CreatedDep): (() => unknown) => {
    const { dep, factory } = created
    const previous = factoryOf.get(dep)
    if (previous === undefined) {
      factoryOf.set(dep, factory)
      this.#open.set(dep, created)
      if (this.#factories.has(factory)) freshFactories.add(factory)
    } else if (previous === factory) this.#open.delete(dep)
    this.#factories.add(factory)
    return async () => (await this.#take(dep)) && disposerOf(dep)?.()
  }

  /** Disposes the remaining dependencies on real time, after the nodes have stopped. Failures only warn. */
  async disposeAll(): Promise<void> {
    const queues = new Map<object, CreatedDep[]>()
    for (const created of this.#open.values())
      queues.set(created.node, [created, ...(queues.get(created.node) ?? [])])
    await Promise.all(
      Array.from(queues.values(), async (queue) => {
        for (const created of queue) await this.#dispose(created)
      }),
    )
  }

  async #dispose({ name, dep, factory }: CreatedDep): Promise<void> {
    try {
      if (!(await this.#take(dep))) return
      if (await finishes(factory, Promise.resolve(disposerOf(dep)?.()))) return
      warn(
        `the disposer of ${name} did not finish within ${WAIT_MS} ms`,
        'A handler of a crashed node may still hold a connection, and its locks. See docs/testing/real-io.md#a-real-database',
      )
    } catch (error) {
      warn(
        `the disposer of ${name} failed`,
        `${reasonOf(error)}. If it closes something that nodes share, pass disposeDeps: false`,
      )
    }
  }

  async #take(dep: object): Promise<boolean> {
    const created = this.#open.get(dep)
    this.#open.delete(dep)
    return (
      created !== undefined && (freshFactories.has(created.factory) || !(await isShared(created)))
    )
  }
}

/** Calls the factory again, and returns whether it yields `dep` again. Returns false if the factory throws or hangs. */
async function isShared({ dep, factory, node }: CreatedDep): Promise<boolean> {
  let second: unknown
  const again = async (): Promise<void> => {
    second = await factory(node)
    if (second !== dep) await disposerOf(second)?.()
  }
  await finishes(
    factory,
    again().catch(() => {}),
  )
  if (second !== dep) freshFactories.add(factory)
  return second === dep
}

/**
 * Returns whether `work` finishes in time. If `factory` is in `slowFactories`, the timeout is short, so that a factory
 * that hangs does not slow down every run.
 */
async function finishes(factory: CreatedDep['factory'], work: Promise<unknown>): Promise<boolean> {
  const isDone = await isDoneWithin(work, slowFactories.has(factory) ? BRIEF_WAIT_MS : WAIT_MS)
  if (!isDone) slowFactories.add(factory)
  // If `work` ever finishes, it did not hang, so give the factory its full timeout again.
  void Promise.allSettled([work]).then(() => slowFactories.delete(factory))
  return isDone
}

/** Prints a warning once. Bypasses `TestRecord`, which prints nothing when `exploreApp` injects faults. */
function warn(problem: string, advice: string): void {
  if (!printed.has(problem))
    globalThis.console.error(`Warning at the end of the test: ${problem}. ${advice}`)
  printed.add(problem)
}

const printed = new Set<string>()
/** Maps each dependency to the first factory that returned it, in any test of this process. */
const factoryOf = new WeakMap<object, object>()
/** The factories assumed to create a new object on each call. */
const freshFactories = new WeakSet<object>()
/** The factories that timed out, or whose dependency's disposer did. */
const slowFactories = new WeakSet<object>()
const WAIT_MS = 1_000
const BRIEF_WAIT_MS = 10
