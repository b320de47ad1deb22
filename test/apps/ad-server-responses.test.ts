import { setImmediate as endOfTurn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { httpService } from '../../apps/ad-server/src/http-service.ts'
import { builtInDrive } from '../../apps/ad-server/src/demo/scenario/built-in.ts'
import { AdCluster } from './ad-server-cluster.ts'

it("the ad server's HTTP service batches response writes only under load", async () => {
  const ads = await AdCluster.start(builtInDrive({ slotsPerDay: 1e6 }).scenario, { nodes: 1 })
  ads.cluster.stop()
  const listener = httpService(ads.at(0), undefined as never, 'secret', 'token')
  /** How many of one turn's responses were written before it ended. */
  async function turnWith(count: number) {
    const written: number[] = []
    for (let i = 0; i < count; i++) {
      const response = { writeHead: () => response, end: () => written.push(i) }
      void listener({ method: 'GET', url: '/v1/serve?site=a&slot=b' } as never, response as never)
    }
    const early = written.length
    await endOfTurn()
    expect(written).toEqual(Array.from({ length: count }, (_, i) => i))
    return early
  }

  expect(await turnWith(1)).toBe(1)
  expect(await turnWith(4)).toBe(4)
  expect(await turnWith(10)).toBe(4)
  expect(await turnWith(10)).toBe(0)
  expect(await turnWith(70)).toBe(64)
  expect(await turnWith(1)).toBe(0)
  expect(await turnWith(1)).toBe(1)
})
