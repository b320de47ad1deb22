import { encodeState, GCounter, HybridClock, mergeState } from '@troupe/crdt'
import { ByteWriter } from '@troupe/crdt/wire'
import { KeyedRandom } from '@troupe/testkit/spi'

/**
 * Clients count impressions, most of the time without a connection, and tell one of three servers now
 * and then: what is new since it last answered, or everything. What they say may come late, twice, or
 * never; clients crash with whatever is not on their disk, servers with all they had. An impression
 * counts as acknowledged once the client has its own slot on disk. Throws unless in the end every
 * server has counted exactly those.
 */
export function offlineClients(
  seed: number,
  { clients = 1_024, steps = 12_000 }: { readonly clients?: number; readonly steps?: number } = {},
): { readonly impressions: number; readonly crashes: number } {
  const random = new KeyedRandom(seed)
  const below = (bound: number): number => random.below(bound)
  const servers = ['s1', 's2', 's3'].map(counterOf)
  const all = Array.from({ length: clients }, (_, i) => new Client(`c${i}`))
  const late: { readonly to: number; readonly state: Uint8Array }[] = []
  let acknowledged = 0
  let crashes = 0
  const deliver = ({ to, state }: (typeof late)[number]): void => {
    mergeState(servers[to] as GCounter, state)
  }
  for (let step = 0; step < steps; step++) {
    const client = all[below(clients)] as Client
    const to = below(servers.length)
    switch (below(12)) {
      case 0:
        client.crash()
        crashes++
        break
      case 1: {
        const message = { to, state: client.news(below(2) === 0) }
        deliver(message)
        if (below(4) === 0) deliver(message)
        break
      }
      case 2:
        late.push({ to, state: client.news(true) })
        break
      case 3:
        if (late.length > 0) deliver(late.splice(below(late.length), 1)[0] as (typeof late)[number])
        break
      case 4:
        // Servers tell each other all they have; one in a hundred times one of them comes back empty.
        mergeState(servers[to] as GCounter, encodeState(servers[(to + 1) % 3] as GCounter))
        if (below(100) > 0) break
        servers[to] = counterOf(`s${to}-${step}`)
        crashes++
        break
      default:
        acknowledged += client.count(1 + below(300))
    }
  }
  for (const client of all) deliver({ to: 0, state: client.news(false) })
  for (const message of late) deliver({ ...message, to: 0 })
  for (const server of servers.slice(1)) mergeState(server, encodeState(servers[0] as GCounter))

  const counted = servers.map(({ value }) => value)
  if (counted.some((value) => value !== acknowledged)) {
    throw new Error(`seed ${seed}: ${acknowledged} were acknowledged, ${counted.join()} counted`)
  }
  return { impressions: acknowledged, crashes }
}

/** A counter on a device, and what of it is on its disk. */
class Client {
  readonly #id: string
  #counter: GCounter
  #disk: Uint8Array
  #toldUpTo = 0

  constructor(id: string) {
    this.#id = id
    this.#counter = counterOf(id)
    this.#disk = encodeState(this.#counter)
  }

  /** Returns how many are acknowledged. */
  count(impressions: number): number {
    this.#counter.increment(impressions)
    this.#disk = encodeState(this.#counter)
    return impressions
  }

  /** Counted, and gone before it is on disk: so it was never shown, nor told. */
  crash(): void {
    this.#counter.increment()
    this.#counter = counterOf(this.#id)
    mergeState(this.#counter, this.#disk)
    this.#toldUpTo = 0
  }

  /** `isDelta`: what is new since the last time, as if that had arrived. */
  news(isDelta: boolean): Uint8Array {
    const writer = new ByteWriter()
    this.#toldUpTo = this.#counter.writeChanges(writer, isDelta ? this.#toldUpTo : 0, Infinity)
    return writer.finish()
  }
}

function counterOf(id: string): GCounter {
  return GCounter.create(new HybridClock(id, { wallMs: () => 1_700_000_000_000 }))
}
