import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { defineApp } from 'troupe'
import { GCounterKey, ORSetKey } from 'troupe/edge'
import { readMajority, writeAll } from 'troupe/replicator'

export const Ads = ORSetKey.create<string>('ads')
export const viewsOf = (ad: string) => GCounterKey.create(`views/${ad}`)

/** Each route replies with one number. */
export default defineApp({
  name: 'edge-bench',
  entities: {},
  edge: { read: [Ads], write: [viewsOf('*')], authorize: () => true },
  http({ data, cluster }) {
    const wait = { timeoutMs: 10_000 }
    const routes: Record<string, (ad: string, limit: number) => number | Promise<number>> = {
      async publish(ad, limit) {
        await data.update(Ads, (ads) => ads.add(ad), { consistency: writeAll(wait) })
        data.invariant(
          viewsOf(ad),
          ({ value }) => value >= limit,
          () => data.update(Ads, (ads) => ads.remove(ad)),
        )
        return limit
      },
      async views(ad) {
        await data.get(viewsOf(ad), { consistency: readMajority(wait) })
        return data.read(viewsOf(ad))?.value ?? 0
      },
      linkBytes: () => cluster.metrics.bytesSent,
      heap() {
        setFlagsFromString('--expose-gc')
        runInNewContext('gc(), gc()')
        const { heapUsed, external } = process.memoryUsage()
        return heapUsed + external
      },
    }
    return async ({ url = '' }, response) => {
      const [, route = '', ad = '', limit] = url.split('/')
      response.end(String(await routes[route]?.(ad, Number(limit))))
    }
  },
})
