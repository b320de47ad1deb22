import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { FolderRecords } from '../../../packages/troupe/src/store/coordination/folder-store.ts'
import { errorsIn, execution, guardedProcess, localNode } from '../support/guarded-nodes.ts'

const store = mkdtempSync(join(tmpdir(), 'troupe-guard-'))
const listeners = () => process.listenerCount('uncaughtExceptionMonitor')
const listenersBefore = listeners()
let next: Awaited<ReturnType<typeof localNode>>

beforeAll(async () => void (next = await localNode(store)))
afterAll(async () => {
  await next.stop()
  rmSync(store, { recursive: true })
  expect(listeners()).toBe(listenersBefore)
})

describe('the crash guard', () => {
  it(
    'blames a retried call whose timer callback throws, without storing the entity ID or the error message',
    { tags: 'long' },
    async () => {
      await using node = guardedProcess(store, 'timer', 'retry')
      const { code, output } = await node.ended
      expect(code).toBe(1)
      expect(output).toContain('TypeError: private detail')
      expect(errorsIn(output)).toMatchObject([{ entity: 'report|annual', method: 'render' }])
      expect(await next.guard.blame(node.call)).toEqual({
        reason: 'threw an uncaught exception on node guarded: TypeError',
        at: expect.any(Number),
      })
      expect(await next.guard.blame(execution())).toBeUndefined()
      const stored = await new FolderRecords(store).read('culprits')
      expect(stored?.value).not.toMatch(new RegExp(`annual|private|${node.call.attemptId}`))
    },
  )

  it(
    'does not blame a running retried call when unrelated code throws',
    { tags: 'long' },
    async () => {
      await using node = guardedProcess(store, 'otherCodeThrows', 'retry')
      const { code, output } = await node.ended
      expect([code, errorsIn(output)]).toEqual([1, []])
      expect(await next.guard.blame(node.call)).toBeUndefined()
    },
  )

  it(
    'blames a call that blocks the event loop on its first attempt, and withdraws the blame when the node recovers',
    { tags: 'long' },
    async () => {
      await using node = await localNode(store)
      const call = { ...execution(), isRetry: false }
      const before = await new FolderRecords(store).read('culprits')
      const folder = join(store, 'coordination/culprits')
      const isRecorded = () =>
        existsSync(folder) &&
        readdirSync(folder).some(
          (file) => file.endsWith('.head') && parseInt(file) !== before?.version,
        )
      node.guard.run(call, () => {
        for (const end = Date.now() + 60_000; !isRecorded() && Date.now() < end;)
          Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20)
      })
      const [other, own] = await Promise.all([next.guard.blame(call), node.guard.blame(call)])
      expect(other?.reason).toBe('blocked the event loop of node local for at least 2 s')
      expect(own).toBeUndefined()
      await expect.poll(() => next.guard.blame(call), { timeout: 60_000 }).toBeUndefined()
    },
  )
})
