import type { RemoteRef } from './remote-ref.ts'

/** Gives a node one object for each remote actor or adapter, so that a `Set` or `Map` finds it again. Holds them weakly. */
export class RemoteRefCache {
  readonly #byIdentity = new Map<string, WeakRef<RemoteRef>>()
  readonly #finalizer = new FinalizationRegistry<string>((identity) => {
    if (this.#byIdentity.get(identity)?.deref() === undefined) this.#byIdentity.delete(identity)
  })

  /** Returns the known ref equal to `ref`, or registers `ref`. Single-use reply refs are not registered. */
  intern(ref: RemoteRef): RemoteRef {
    if (ref.isTemporary && !ref.localPath.startsWith(ADAPTER)) return ref
    const { identity } = ref
    const known = this.#byIdentity.get(identity)?.deref()
    if (known !== undefined) return known
    this.#byIdentity.set(identity, new WeakRef(ref))
    this.#finalizer.register(ref, identity)
    return ref
  }
}

const ADAPTER = '/temp/a'
