import type { Remoting } from '../remote/remoting.ts'

/**
 * The nodes that neither down a member nor fence themselves, so that a developer can hold a partition. That is safe
 * only if every member is added before the partition begins: then no node takes over the actors of another.
 */
export const downingSuspended: WeakSet<Remoting> = new WeakSet()
