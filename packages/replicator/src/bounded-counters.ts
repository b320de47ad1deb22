import type { BoundedCounter, ReadonlyBoundedCounter } from '@troupe/crdt'
import type { DistributedData } from './distributed-data.ts'
import { ReplicatorError } from './errors.ts'
import type { Key } from './key.ts'

/**
 * Has this node give others the rights they ask it for. To be called on every node that holds the
 * counter, or rights stay where they are. Returns how to end it.
 */
export function grantOnDemand(
  data: DistributedData,
  key: Key<BoundedCounter, ReadonlyBoundedCounter>,
): () => void {
  return data.subscribe(key, () => void data.update(key, (counter) => counter.grant()))
}

/**
 * Takes away `amount`: at once if this node has the right to, otherwise by asking the others for it first
 * and waiting for up to `timeoutMs`. False, and nothing is taken away, when there is not as much left,
 * or it did not come in time: what still comes stays here for the next one. The others hear of it
 * afterwards: should this node be gone for good before, it counts as not taken. Throws `INVALID_INCREMENT`.
 */
export async function decrementOnDemand(
  data: DistributedData,
  key: Key<BoundedCounter, ReadonlyBoundedCounter>,
  amount: number,
  { timeoutMs }: { readonly timeoutMs: number },
): Promise<boolean> {
  if (await decrement(data, key, amount)) return true
  if ((data.read(key)?.value ?? 0) < amount) return false
  // A departed member may hold the most rights, and grants none.
  await data.update(key, (counter) =>
    counter.request(amount - counter.rights, (id) => data.isPeer(id)),
  )
  try {
    await data.whenReached(key, ({ rights }) => rights >= amount, { timeoutMs })
  } catch (error) {
    if (error instanceof ReplicatorError && error.code === 'THRESHOLD_NOT_REACHED') return false
    throw error
  }
  // Somebody else on this node may have been faster.
  return decrement(data, key, amount)
}

async function decrement(
  data: DistributedData,
  key: Key<BoundedCounter, ReadonlyBoundedCounter>,
  by: number,
): Promise<boolean> {
  let isDone = false
  const reply = await data.update(key, (counter) => (isDone = counter.decrement(by)))
  if (reply.type === 'ModifyFailure') throw reply.cause
  return isDone
}
