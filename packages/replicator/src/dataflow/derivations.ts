import { LWWRegister, ORSet, type Replica, type Stamp } from '@troupe/crdt'
import type { AnyKey } from '../key.ts'
import { Entry } from '../replica-table.ts'
import { type Hear, heardOf, type Subscriptions } from '../subscriptions/subscriptions.ts'
import { type AnySource, type Derived, isDerived, keysOf } from './derived.ts'
import { DerivedJoin } from './derived-join.ts'
import { DerivedResult } from './derived-result.ts'
import { DerivedSet } from './derived-set.ts'
import { type AnySetValue, FollowedSet } from './followed-set.ts'

export interface DerivationsHost {
  /** The entry of a key; KEY_HAS_OTHER_TYPE is thrown. */
  find(key: AnyKey): Entry | undefined
  readonly subscriptions: Subscriptions
  /** A function of users threw, and left something out. */
  failed(name: string, error: unknown): void
}

/**
 * The derived values that somebody on this node has asked for.
 *
 * Nothing happens when a source changes: whoever reads finds out what has changed since the last time,
 * and whoever listens is woken by the keys it all comes from. So a read sees all that was written before
 * it, a listener hears once of a turn in which several sources changed, and what nobody uses costs
 * nothing and is collected with its description.
 */
export class Derivations {
  readonly #host: DerivationsHost
  readonly #all = new WeakMap<Derived<unknown>, Derivation>()

  constructor(host: DerivationsHost) {
    this.#host = host
  }

  /** The value as it follows from what is here now. */
  find(derived: Derived<unknown>): Entry {
    const { machine, entry } = this.#derivationOf(derived)
    machine.refresh()
    return entry
  }

  #derivationOf(derived: Derived<unknown>): Derivation {
    let derivation = this.#all.get(derived)
    if (derivation === undefined) {
      derivation = this.#begin(derived)
      this.#all.set(derived, derivation)
    }
    return derivation
  }

  /** Calls `hear` at once, and then whenever it has changed. Returns how to end it. */
  hear(derived: Derived<unknown>, hear: Hear): () => void {
    const { subscriptions } = this.#host
    const { entry, listeners } = this.#derivationOf(derived)
    let told = this.find(derived).changes
    const look = (): void => {
      this.find(derived)
      const since = told
      told = entry.changes
      if (told > since) subscriptions.tell(hear, heardOf(entry, since))
    }
    listeners.add(look)
    const endings = [...keysOf(derived)].map(({ name }) => subscriptions.subscribe(name, look))
    subscriptions.tell(hear, heardOf(this.find(derived), 0))
    return () => {
      for (const end of endings) end()
      listeners.delete(look)
      if (listeners.size === 0) entry.value?.nameRemovalsSince?.(Infinity)
    }
  }

  #begin({ name, rule }: Derived<unknown>): Derivation {
    const failed = (error: unknown): void => this.#host.failed(name, error)
    if (rule.type === 'Fold') {
      const [source] = rule.sources
      const result = new DerivedResult(rule.fold, this.#follow(source), HERE, failed)
      return {
        machine: result,
        entry: new Entry(name, LWWRegister, result.value),
        listeners: new Set(),
      }
    }
    const sources = rule.sources.map((source) => this.#follow(source))
    const set =
      rule.type === 'Join'
        ? new DerivedJoin(rule, sources, HERE, failed)
        : new DerivedSet(rule, sources, HERE, failed)
    return { machine: set, entry: new Entry(name, ORSet, set.value), listeners: new Set() }
  }

  #follow(source: AnySource): FollowedSet {
    return new FollowedSet(() => {
      const entry = isDerived(source) ? this.find(source) : this.#host.find(source)
      return entry?.value as AnySetValue | undefined
    })
  }
}

interface Derivation {
  readonly machine: { refresh(): void }
  readonly entry: Entry
  /** Who is told what has changed. */
  readonly listeners: Set<unknown>
}

const STAMP: Stamp = { wallMs: 0, counter: 0, replica: 'derived' }
/** Writes what is derived. It is never sent, so it needs no name and no clock of its own. */
const HERE: Replica = {
  id: STAMP.replica,
  stamp: () => STAMP,
  observe: () => true,
  // A fold may change its result in place, and the pairs of a join share their elements.
  sharesValues: true,
}
