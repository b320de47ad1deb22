/** `file-opener.ts PATH`: opens the store of states at PATH and closes it, again and again, until it is killed. */
import { lmdbStore } from '@troupe/persistence/lmdb'

const path = process.argv[2] ?? ''
for (let count = 1; ; count++) {
  const store = lmdbStore({ path })
  await store.open()
  await store.close()
  if (count === 1) process.send?.('opened')
}
