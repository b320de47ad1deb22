import { parseAddress } from '../node-address.ts'
import { isLoopback } from '../settings.ts'
import { type Arbiter, decodeRoster, encodeRoster, withoutNodes } from './roster.ts'

/**
 * Removes the nodes on loopback addresses from the roster, so that no new node waits for their leases. Call it only if
 * their processes have certainly ended.
 */
export async function evictLocalNodes(arbiter: Arbiter): Promise<void> {
  const read = decodeRoster(await arbiter.read())
  const next = withoutNodes(read, ({ address }) => isLoopback(parseAddress(address).host))
  // If the swap loses a race, the leases expire as usual.
  if (next.nodes.length < read.nodes.length) await arbiter.swap(read.version, encodeRoster(next))
}
