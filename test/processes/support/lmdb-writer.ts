/** `lmdb-writer.ts PATH ID`: writes until it is killed or told to exit, and reports each confirmed revision. */
import { lmdbStore } from '@troupe/persistence/lmdb'

const [path = '', id = ''] = process.argv.slice(2)
const store = lmdbStore({ path })
await store.open()
process.on('message', () => process.exit(0))
const state = { bytes: new Uint8Array(100), version: 1 }
const events = Array.from({ length: 200 }, () => state)
for (let after = 0; ; after += events.length) {
  const { type } = await store.write({
    id,
    epoch: 0,
    after,
    events,
    state,
    forgetUpTo: after,
    tags: [],
  })
  if (type !== 'Written') throw new Error(type)
  process.send?.(after + events.length)
}
