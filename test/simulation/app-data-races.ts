/** Interleavings that random faults rarely produce. Each runs alone on a healthy cluster, and the model checks it. */
import assert from 'node:assert/strict'
import type { Step } from './app-data-steps.ts'
import type { CheckedStore } from './app-data-store.ts'
import { QUIET_BOXES, type Workload } from './app-data-workload.ts'

export interface Stage {
  readonly store: CheckedStore
  readonly workload: Workload
  /** Resolves with whether the caller has learned the outcome. */
  readonly call: (box: string, steps: readonly Step[], signal?: AbortSignal) => Promise<boolean>
  readonly sleep: (ms: number) => Promise<void>
}

export async function playRaces(stage: Stage): Promise<void> {
  const box = stage.workload.pick(QUIET_BOXES)
  await stage.call(box, stage.workload.filling(box).steps)
  for (const idleMs of [0, IDLE_MS]) await lateWrite(stage, box, idleMs)
  await readBeforeWrite(stage, box)
  await commitAfterReturn(stage, box)
}

/** A write fails, and lands after the entity has loaded again. No method may see its rows with the old state. */
async function lateWrite(stage: Stage, box: string, idleMs: number): Promise<void> {
  const { store, workload, call, sleep } = stage
  const abort = new AbortController()
  const writing = call(box, workload.filling(box).steps, abort.signal)
  const land = await store.holdWrite(box)
  // A retry would write, and so make the store refuse the late write.
  abort.abort()
  await writing
  await sleep(idleMs)
  if (workload.pick([true, false])) store.afterLoad(box, land)
  await call(box, [{ type: 'ReadAll' }])
  await land()
  assert.ok(await call(box, [{ type: 'ReadAll' }]), `box ${box} does not reply after a late write`)
}

/** Entries are trimmed before they are stored, and reads overtake writes. The eraser must still find them. */
async function readBeforeWrite(
  { store, workload, call, sleep }: Stage,
  box: string,
): Promise<void> {
  const hidden: Step[] = [
    { type: 'Append', name: 'log', count: 130, length: 0 },
    { type: 'Trim', name: 'log', keep: 0 },
  ]
  store.writeDelay = () => sleep(200)
  // The eraser starts when the first write ends, together with the second.
  await Promise.all([call(box, [workload.paint()]), sleep(100).then(() => call(box, hidden))])
  store.writeDelay = undefined
}

/** `run` returns while a slow commit keeps its attempt open. Work that it has left behind must not commit. */
async function commitAfterReturn({ workload, call }: Stage, box: string): Promise<void> {
  const plan = {
    reads: [],
    commits: [[{ type: 'Sleep', ms: 400 }, workload.paint()]] as const,
    pauseMs: 0,
    isPipelined: false,
    failures: 0,
    hangs: false,
    ignoresSignal: true,
    returnsEarly: true,
  }
  await call(box, [{ type: 'Start', name: 'patient', key: 'early', plan }])
}

/** In some seeds, this is enough for the entity to be passivated. */
const IDLE_MS = 3_000
