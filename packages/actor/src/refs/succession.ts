/**
 * Lets a publisher replace the subscription of a `setup` that has restarted.
 *
 * The name of an adapter from a supervised `setup` encodes the number of enclosing supervisors and the actor's restart
 * count. The publisher therefore needs no state, and may be on another node.
 */
import type { ActorRef } from './actor-ref.ts'
import { internal } from './internal-ref.ts'

export function adapterName(number: number, depth: number, restarts: number): string {
  return depth === 0 ? `$${number}` : `$s${depth}r${restarts}n${number}`
}

/**
 * Returns the watched adapters from earlier runs of the `setup` that created `subscriber`. The caller ends their
 * subscriptions to the same subject. For a remote subscriber, searches `known`.
 */
export function predecessorsOf(
  subscriber: ActorRef<never>,
  known: Iterable<ActorRef<never>> = [],
): ActorRef<unknown>[] {
  const [, prefix, restarts] = RESTARTED.exec(identityOrPath(subscriber)) ?? []
  if (prefix === undefined) return []
  return Array.from(internal(subscriber).siblingAdapters ?? known, internal).filter((each) => {
    const id = identityOrPath(each)
    return id.startsWith(prefix) && parseInt(id.slice(prefix.length)) < Number(restarts)
  })
}

function identityOrPath(ref: ActorRef<never>): string {
  const { identity } = internal(ref)
  return typeof identity === 'string' ? identity : ref.path
}

const RESTARTED = /^(.*\/temp\/a\d+\$s\d+r)([1-9]\d*)n/
