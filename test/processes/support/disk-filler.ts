/**
 * `disk-filler.ts FOLDER ROUNDS`: again and again fills the disk under a durable key, makes room, and starts the
 * node anew. Prints how updates were answered, what its health was then, and what was acknowledged and is not
 * there after its restart.
 */
import { appendFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { Kept, startDurableNode } from './durable-node.ts'

const [folder = '', rounds = ''] = process.argv.slice(2)
const ballast = join(folder, 'ballast')
const answers: Record<string, number> = {}
const lost: string[] = []
const reasons = new Set<string | undefined>()
for (let round = 1; round <= Number(rounds); round++) {
  // A file that has grown in the rounds before would have room of its own for all of this.
  const path = join(folder, `kept-${round}.mdb`)
  lost.push(...(await lostWhileFull(path)).map((key) => `${round}: ${key}`))
  for (const file of [path, `${path}-lock`]) rmSync(file)
}
console.log(JSON.stringify({ answers, lost, reasons: [...reasons] }))

async function lostWhileFull(path: string): Promise<readonly string[]> {
  const { data, system } = await startDurableNode(path)
  const acknowledged = new Map<string, string>()
  const put = async (key: string, value: string): Promise<string> => {
    const { type } = await data.update(Kept, (map) => map.put(key, value))
    answers[type] = (answers[type] ?? 0) + 1
    if (type === 'UpdateSuccess') acknowledged.set(key, value)
    return type
  }
  let tries = 0
  const putNext = (): Promise<string> => put(`key-${++tries % 50}`, `${tries} `.repeat(1_000))
  while (tries < 100) await putNext()
  fillDisk()
  while ((await putNext()) !== 'StoreFailure') {
    if (tries === 5_000) throw new Error('a full disk takes everything')
  }
  reasons.add(data.health.reason)
  rmSync(ballast)
  for (let i = 0; i < 10; i++) if ((await put(`later-${i}`, String(i))) !== 'UpdateSuccess') i--
  await system.terminate()

  const again = await startDurableNode(path)
  const found = again.data.read(Kept)
  // What came after it may have been written as well, though nobody was told.
  const isLost = ([key, value]: readonly [string, string]): boolean =>
    !(parseInt(String(found?.get(key))) >= parseInt(value))
  const keys = [...acknowledged].filter(isLost).map(([key]) => key)
  await again.system.terminate()
  return keys
}

function fillDisk(): void {
  for (const size of [65_536, 4_096, 1]) {
    try {
      for (;;) appendFileSync(ballast, new Uint8Array(size))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
    }
  }
}
