import type { ActorSystem } from './actor-system.ts'
import { ActorError } from './errors.ts'

/** Something a system has at most one of: the cluster, the replicator. Found again by its name. */
export interface Extension<T> {
  /** Two extensions of the same name are one. */
  readonly name: string
  /** Makes the instance at first use. May throw EXTENSION_MISSING when it has to be started explicitly. */
  create(system: ActorSystem): T
}

/** The instances of one system. */
export class Extensions {
  readonly #system: ActorSystem
  readonly #instances = new Map<string, unknown>()

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** The instance, made now if need be. When making it fails, the next call tries again. */
  get<T>(extension: Extension<T>): T {
    const { name } = extension
    const known = this.#instances.get(name)
    if (known === BEING_MADE) {
      throw new ActorError(
        'EXTENSION_RECURSION',
        `the extension ${name} depends on itself; remove the circular reference from its create function`,
      )
    }
    if (this.#instances.has(name)) return known as T
    this.#instances.set(name, BEING_MADE)
    try {
      const made = extension.create(this.#system)
      // Its making may have registered an instance; that one is known to others already.
      if (this.#instances.get(name) === BEING_MADE) this.#instances.set(name, made)
      return this.#instances.get(name) as T
    } finally {
      if (this.#instances.get(name) === BEING_MADE) this.#instances.delete(name)
    }
  }

  /** Puts an instance in place: one that was made with settings, or a test's stand-in. */
  register<T>(extension: Extension<T>, instance: T): void {
    this.#instances.set(extension.name, instance)
  }
}

const BEING_MADE = Symbol('being made')
