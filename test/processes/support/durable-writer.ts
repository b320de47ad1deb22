/**
 * `durable-writer.ts PATH`: tells its parent what it has found on disk, and then writes until it is
 * killed: each of its writers counts up, and tells each number that was acknowledged.
 */
import { Kept, startDurableNode } from './durable-node.ts'

const { data } = await startDurableNode(process.argv[2] ?? '')
process.send?.({ found: data.read(Kept)?.toJSON() ?? {} })

async function write(writer: string): Promise<void> {
  for (let n = Number(data.read(Kept)?.get(writer) ?? 0) + 1; ; n++) {
    const { type } = await data.update(Kept, (map) => map.put(writer, n))
    if (type !== 'UpdateSuccess') throw new Error(`${writer} got ${type}`)
    process.send?.({ writer, acknowledged: n })
  }
}

await Promise.all(Array.from({ length: 32 }, (_, i) => write(`writer-${i}`)))
