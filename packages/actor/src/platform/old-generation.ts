/**
 * Measures the old generation of V8's heap. The process crashes when it is full, even if the young generation has room.
 */
import { totalmem } from 'node:os'
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8'
import { resourceLimits } from 'node:worker_threads'

/** The inputs that determine how V8 divides its heap. */
export interface HeapOptions {
  /** The combined limit of both generations, which is the only limit that V8 reports. */
  readonly limitBytes: number
  /** `NODE_OPTIONS`, followed by the flags of the command. */
  readonly flags: string
  readonly machineBytes: number
  /** The old generation's limit in MB, if this is a worker thread. */
  readonly workerOldMb?: number | undefined
}

export function oldGenerationLimit(options: HeapOptions = optionsOfProcess()): number {
  const { limitBytes, flags, machineBytes, workerOldMb = 0 } = options
  const flag = (name: string): number => {
    const matches = flags.replaceAll('_', '-').matchAll(new RegExp(`--${name}[= ]"?([\\d.]+)`, 'g'))
    return Number([...matches].at(-1)?.[1] ?? 0)
  }
  const stated =
    (flag('max-old-space-size-percentage') / 100) * machineBytes ||
    (flag('max-old-space-size') || workerOldMb) * MB
  if (stated > 0 && stated < limitBytes) return Math.floor(stated)
  // The young generation is three semi-spaces, whose size V8 rounds up to a power of two.
  const youngBytes =
    3 * 2 ** Math.ceil(Math.log2(flag('max-semi-space-size'))) * MB ||
    Math.min(192 * MB, limitBytes / 3)
  return Math.floor(Math.max(limitBytes - youngBytes, limitBytes / 4))
}

/**
 * Returns the old generation's size in bytes. Like V8's limit, it counts whole pages, including garbage since the last
 * full collection.
 */
export function oldGenerationUsed(): number {
  let bytes = 0
  for (const space of getHeapSpaceStatistics())
    if (!space.space_name.startsWith('new_')) bytes += space.space_size
  return bytes
}

/** Like `oldGenerationUsed`, plus the objects of the young generation, which move there if they stay alive. */
export function bothGenerationsUsed(): number {
  let bytes = 0
  for (const space of getHeapSpaceStatistics())
    bytes += space.space_name.startsWith('new_') ? space.space_used_size : space.space_size
  return bytes
}

function optionsOfProcess(): HeapOptions {
  return {
    limitBytes: getHeapStatistics().heap_size_limit,
    flags: [process.env['NODE_OPTIONS'], ...process.execArgv].join(' '),
    machineBytes: Math.min(totalmem(), process.constrainedMemory() || Infinity),
    workerOldMb: resourceLimits.maxOldGenerationSizeMb,
  }
}

const MB = 1024 * 1024
