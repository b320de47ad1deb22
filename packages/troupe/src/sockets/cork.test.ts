import { Writable } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { corkBriefly } from './cork.ts'

it('corkBriefly batches the writes of one event loop turn in order, and writes a later frame separately', async () => {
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
