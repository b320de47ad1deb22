import { LWWRegister, ORSet, type Replica, type Stamp } from '@troupe/crdt'
import { frozen } from '@troupe/crdt/spi'
import type { AnyKey } from '../key.ts'
import {
  type Listener,
  notificationOf,
  type Subscriptions,
} from '../subscriptions/subscriptions.ts'
import { Entry } from '../table/replica-table.ts'
import { type AnySource, type Derived, isDerived, sourceKeysOf } from './derived.ts'
import { DerivedFold } from './derived-fold.ts'
import { DerivedJoin } from './derived-join.ts'
import { DerivedSet } from './derived-set.ts'
import { type AnySetValue, SetChangeTracker } from './set-change-tracker.ts'

export interface DerivationsHost {
  /** Returns a key's entry. Throws KEY_HAS_OTHER_TYPE. */
  find(key: AnyKey): Entry | undefined
  readonly subscriptions: Subscriptions
  /** Runs `act` so that it reads frozen objects, not the copies of an update callback. */
  outsideUpdate(act: () => void): void
  /** Reports an error while computing the derived value `name`. */
  failed(name: string, error: unknown): void
}

/**
 * Maintains the derived values in use on this node.
 *
 * Evaluation is lazy: a read applies the source changes since the previous read, so it sees all earlier writes.
 * Listeners subscribe to the underlying keys, and are called once per turn. An unused value costs nothing, and is
 * garbage-collected with its `Derived`.
 */
export class Derivations {
  readonly #host: DerivationsHost
  readonly #derivations = new WeakMap<Derived<unknown>, Derivation>()

  constructor(host: DerivationsHost) {
    this.#host = host
  }

  /** Refreshes the derived value, and returns its entry. */
  find(derived: Derived<unknown>): Entry {
    const { machine, entry } = this.#derivationOf(derived)
    this.#host.outsideUpdate(() => machine.refresh())
    return entry
  }

  #derivationOf(derived: Derived<unknown>): Derivation {
    let derivation = this.#derivations.get(derived)
    if (derivation === undefined) {
      derivation = this.#createDerivation(derived)
      this.#derivations.set(derived, derivation)
    }
    return derivation
  }

  /** Calls `listener` now and after each change. Returns a function that unsubscribes. */
  subscribe(derived: Derived<unknown>, listener: Listener): () => void {
    const { subscriptions } = this.#host
    const { entry, listeners } = this.#derivationOf(derived)
    let notifiedUpTo = this.find(derived).changes
    const notifyIfChanged = (): void => {
      this.find(derived)
      const since = notifiedUpTo
      notifiedUpTo = entry.changes
      if (notifiedUpTo > since) subscriptions.notify(listener, notificationOf(entry, since))
    }
    listeners.add(notifyIfChanged)
    const endings = [...sourceKeysOf(derived)].map(({ name }) =>
      subscriptions.subscribe(name, notifyIfChanged),
    )
    subscriptions.notify(listener, notificationOf(this.find(derived), 0))
    return () => {
      for (const end of endings) end()
      listeners.delete(notifyIfChanged)
      if (listeners.size === 0) entry.value?.nameRemovalsSince?.(Infinity)
    }
  }

  #createDerivation({ name, rule }: Derived<unknown>): Derivation {
    const failed = (error: unknown): void => this.#host.failed(name, error)
    if (rule.type === 'Fold') {
      const [source] = rule.sources
      const result = new DerivedFold(rule.fold, this.#trackSource(source), HERE, failed)
      return {
        machine: result,
        entry: new Entry(name, LWWRegister, result.value),
        listeners: new Set(),
      }
    }
    const sources = rule.sources.map((source) => this.#trackSource(source))
    const set =
      rule.type === 'Join'
        ? new DerivedJoin(rule, sources, HERE, failed)
        : new DerivedSet(rule, sources, HERE, failed)
    return { machine: set, entry: new Entry(name, ORSet, set.value), listeners: new Set() }
  }

  #trackSource(source: AnySource): SetChangeTracker {
    return new SetChangeTracker(() => {
      const entry = isDerived(source) ? this.find(source) : this.#host.find(source)
      return entry?.value as AnySetValue | undefined
    })
  }
}

interface Derivation {
  readonly machine: { refresh(): void }
  readonly entry: Entry
  readonly listeners: Set<unknown>
}

const STAMP: Stamp = { wallMs: 0, counter: 0, replica: 'derived' }
/** A stub replica. Derived values are never sent, so they need no unique id or clock. */
const HERE: Replica = {
  id: STAMP.replica,
  stamp: () => STAMP,
  observe: () => true,
  lend: ({ value }) => frozen(value),
}
