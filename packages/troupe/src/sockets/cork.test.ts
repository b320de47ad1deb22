import { Writable } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { corkBriefly } from './cork.ts'

it('corkBriefly combines the socket writes of one event loop turn into one write', async () => {
  const writes: string[][] = []
  const stream = new Writable({
    writev(chunks, done) {
      writes.push(chunks.map(({ chunk }) => String(chunk)))
      done()
    },
  })
  for (const frames of [['a', 'b', 'c'], ['d']]) {
    for (const frame of frames) {
      await Promise.resolve()
      corkBriefly(stream)
      stream.write(frame)
    }
    await turn()
  }

  expect(writes).toEqual([['a', 'b', 'c'], ['d']])
})
