import type { Logger } from '@troupe/actor'
import { internal, type LocalRef, type LocalServices } from '@troupe/actor/spi'
import type { Instances, ServiceInstance } from './known-services.ts'
import { INSTANCES_MAX, NAME_LENGTH_MAX } from './messages.ts'

/** The actors that this node offers to the others, by service name. A change takes constant time. */
export class OwnServices {
  readonly #log: Logger
  /** Each name's instances by ref identity, in the order of registration. No Map is empty. */
  readonly #byName = new Map<string, Map<unknown, ServiceInstance>>()

  constructor(log: Logger) {
    this.#log = log
  }

  /**
   * Applies a change, and publishes the added refs, so that other nodes can reach them. Returns the instances that fit
   * into a message. The result can be iterated over until the next change of that name, and its length stays.
   */
  apply({ name, added, removed }: LocalServices): Instances {
    let instances = this.#byName.get(name)
    if (instances === undefined) this.#byName.set(name, (instances = new Map()))
    const isNameTooLong = name.length > NAME_LENGTH_MAX
    for (const ref of removed) instances.delete(internal(ref).identity)
    for (const ref of added) {
      const local = internal(ref) as LocalRef
      if (!isNameTooLong) local.publish()
      instances.set(local.identity, { path: local.path, uid: local.uid })
    }
    if (instances.size === 0) this.#byName.delete(name)
    if (isNameTooLong || instances.size > INSTANCES_MAX) {
      this.#log.warn(
        { name: name.slice(0, NAME_LENGTH_MAX), instances: instances.size, INSTANCES_MAX },
        'service name too long or too many instances; some registrations are not visible to other nodes',
      )
    }
    return new FirstInstances(
      instances,
      isNameTooLong ? 0 : Math.min(instances.size, INSTANCES_MAX),
    )
  }
}

/** A view of the first `length` values of a Map. */
class FirstInstances implements Instances {
  readonly #all: ReadonlyMap<unknown, ServiceInstance>
  readonly length: number

  constructor(all: ReadonlyMap<unknown, ServiceInstance>, length: number) {
    this.#all = all
    this.length = length
  }

  [Symbol.iterator](): Iterator<ServiceInstance> {
    return Array.from(this.#all.values()).slice(0, this.length).values()
  }
}
