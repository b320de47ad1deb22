import { VersionedMap } from '@troupe/crdt/spi'
import { type DistributedData, MaxRegisterKey, ReplicatorError } from '@troupe/replicator'
import { MIRROR_PREFIX } from '@troupe/replicator/spi'
import { checkName } from '../api/entity.ts'
import { type AnyMirror, isOverfull, type Mirror, type MirrorSync } from '../api/mirror.ts'
import { TroupeError } from '../errors.ts'
import { directoryAt } from './ref-of.ts'

/**
 * Defines a replicated map with an entry for each stored entity of the type that lists it under `mirrors`. `entryOf`
 * returns plain data, or undefined for no entry. It must depend only on its arguments.
 *
 * @example
 * ```ts
 * const Prices = mirror('prices', (lot: Lot) => (lot.isOpen ? lot.cents : undefined))
 * const cents = data.read(Prices)?.get('vase')
 * ```
 */
export function mirror<State, Value>(
  name: string,
  entryOf: (state: State, id: string) => Value | undefined,
): Mirror<State, Value> {
  checkName(name, 'a mirror')
  if (typeof entryOf !== 'function')
    throw new TroupeError(
      'INVALID_DEFINITION',
      `mirror ${name} needs a function that returns an entity's entry: mirror('${name}', (state) => …)`,
    )
  const key: Mirror<State, Value> &
    Pick<AnyMirror, 'type' | 'overfullKey'> & { checkRead(data: DistributedData): void } = {
    // The prefix also lets a mirror replace another key of the same name in a rolling deploy.
    name: MIRROR_PREFIX + name,
    type: VersionedMap,
    isReadonly: true,
    overfullKey: MaxRegisterKey.create(`${MIRROR_PREFIX}${name}/overfull`),
    entryOf,
    checkRead(data) {
      if (isOverfull(key, data))
        throw new ReplicatorError(
          'NOT_COMPLETE',
          `mirror ${name} lacks entries, because the stored entities exceed its limits. Remove or shrink entries, deploy a function that returns less, or raise --max-old-space-size`,
        )
    },
    async sync(where, id, options = {}) {
      const sync = directoryAt(where)?.(key) as MirrorSync | undefined
      if (sync !== undefined) return await sync(id, options, where)
      throw new TroupeError(
        'INVALID_SETTING',
        `the first argument of sync must be a node of a running app, an actor's context, a task or an entity's self, and the second an entity's id`,
      )
    },
  }
  return key
}
