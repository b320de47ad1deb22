import type { User } from '../../api/live-types.ts'

/** Tracks the users who are subscribed to one entity. Does no I/O. */
export class Presence {
  /** Increases whenever `users` changes. */
  version = 0
  /**
   * Maps each user id to its subscriptions, oldest first. `users` lists the `User` of each id's oldest subscription.
   */
  readonly #byId = new Map<string, Map<object, User>>()
  #users: readonly User[] | undefined

  get users(): readonly User[] {
    return (this.#users ??= Object.freeze(
      [...this.#byId.keys()].sort().map((id) => this.#byId.get(id)?.values().next().value as User),
    ))
  }

  add(subscription: object, user: User): void {
    const own = this.#byId.get(user.id) ?? new Map<object, User>()
    this.#byId.set(user.id, own.set(subscription, user))
    if (own.size === 1) this.#changed()
  }

  remove(subscription: object, { id }: User): void {
    const own = this.#byId.get(id)
    if (own?.keys().next().value === subscription) this.#changed()
    own?.delete(subscription)
    if (own?.size === 0) this.#byId.delete(id)
  }

  #changed(): void {
    this.version++
    this.#users = undefined
  }
}
