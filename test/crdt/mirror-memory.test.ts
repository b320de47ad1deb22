import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { VersionedMap } from '@troupe/crdt/spi'
import { expect, it } from 'vitest'

setFlagsFromString('--expose-gc')
const collect = runInNewContext('gc') as () => void
const heapBytes = () => (collect(), process.memoryUsage().heapUsed)

it("a mirror's entry that is a substring does not keep the whole string in memory", () => {
  const stamp = () => ({ wallMs: 1, counter: 0, replica: 'a' })
  const map = VersionedMap.create({ id: 'a', stamp, observe: () => true })
  const before = heapBytes()

  for (let i = 0; i < 200; i++) {
    const teaser = `${i}`.padEnd(200_000, 'x').slice(0, 40)
    map.setVersion(`${i}`, { era: 0, generation: 0, revision: 1 }, { teaser })
  }

  expect(heapBytes() - before).toBeLessThan(10_000_000)
  expect(map.size).toBe(200)
})
