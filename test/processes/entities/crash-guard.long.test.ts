import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Execution } from '../../../packages/troupe/src/crash-guard/guard.ts'
import { storeKinds } from '../../simulation/seeds.ts'
import { errorsIn, execution, guardedProcess, localNode } from '../support/guarded-nodes.ts'
import { postgresPrograms, startPostgres } from '../support/postgres-server.ts'

const programs = postgresPrograms()
const BLOCKED = 'blocked the event loop of node guarded for at least 2 s'
const THREW = 'threw an uncaught exception on node guarded: TypeError'
const EXITED = 'called process.exit() on node guarded'
const PATIENTLY = { timeout: 60_000, interval: 100 }

describe.each(storeKinds(programs ? ['a folder', 'PostgreSQL'] : ['a folder']))(
  'the crash guard (store: %s)',
  (kind) => {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-guard-'))
    let server: Awaited<ReturnType<typeof startPostgres>> | undefined
    let store = folder
    let next: Awaited<ReturnType<typeof localNode>>
    const reasonFor = async (call: Execution) => (await next.guard.blame(call))?.reason

    beforeAll(async () => {
      if (kind === 'PostgreSQL') store = (server = await startPostgres(programs!)).url
      next = await localNode(store)
    })
    afterAll(async () => {
      await next.stop()
      await server?.stop()
      rmSync(folder, { recursive: true })
    })

    // The store only records the result, so PostgreSQL gets one exception, one exit and one blocked event loop.
    const onEachStore = ([scenario]: readonly unknown[]) =>
      kind !== 'PostgreSQL' || ['timer', 'exit', 'native'].includes(scenario as string)

    it.each(
      (
        [
          ['timer', 'retry', 1, THREW],
          ['afterReturn', 'retry', 1, THREW],
          ['microtask', 'retry', 1, THREW],
          ['stream', 'retry', 1, 'threw an uncaught exception on node guarded: Error ENOENT'],
          [
            'rejection',
            'retry',
            1,
            'left a promise rejection unhandled on node guarded: TypeError',
          ],
          ['exit', 'first', 3, EXITED],
          ['exitAfterAwait', 'retry', 3, EXITED],
          ['handlerExits', 'retry', 4, THREW],
          ['handlerStops', 'retry', 4, THREW],
          ['timer', 'first', 1, undefined],
          ['otherMicrotaskThrows', 'retry', 1, undefined],
          ['otherCodeExits', 'retry', 3, undefined],
        ] as const
      ).filter(onEachStore),
    )(
      'blames a call only for a crash that it can trace to that call (scenario: %s, attempt: %s, exit code: %i, recorded reason: %s)',
      async (scenario, attempt, code, reason) => {
        await using node = guardedProcess(store, scenario, attempt)
        const ended = await node.ended
        expect(ended.code).toBe(code)
        expect(errorsIn(ended.output)).toMatchObject(reason ? [{ method: 'render', reason }] : [])
        expect(await reasonFor(node.call)).toBe(reason)
      },
    )

    it.each(
      (
        [
          ['native', 'first'],
          ['blockAfterAwait', 'retry'],
          ['microtaskLoop', 'retry'],
        ] as const
      ).filter(onEachStore),
    )(
      'records which call is blocking the event loop while the loop is still blocked (scenario: %s, attempt: %s)',
      async (scenario, attempt) => {
        await using node = guardedProcess(store, scenario, attempt)
        await expect.poll(() => reasonFor(node.call), PATIENTLY).toBe(BLOCKED)
      },
    )

    if (kind === 'PostgreSQL') {
      it('does not keep a crashing process from exiting while the store is down', async () => {
        await using node = guardedProcess(store, 'onSignal', 'retry')
        await node.line('waiting')
        await server!.crash()
        const { code, output } = await node.stop('SIGUSR2')
        expect(code).toBe(1)
        expect(errorsIn(output)).toMatchObject([{ reason: THREW }])
        await expect(next.guard.blame(execution())).rejects.toThrow()
        await server!.restart()
      })
      return
    }

    it('logs the entity and method of a call that is stuck in an endless loop', async () => {
      await using node = guardedProcess(store, 'loop', 'first')
      expect(JSON.parse(await node.line('blocked the event loop'))).toMatchObject({
        entity: 'report|annual',
        method: 'render',
      })
      expect(await reasonFor(node.call)).toBe(BLOCKED)
    })

    it("withdraws its blame of a call if the app handles the call's uncaught exception and keeps running", async () => {
      await using node = guardedProcess(store, 'handlerGoesOn', 'retry')
      await node.line('handled')
      await expect.poll(() => reasonFor(node.call), PATIENTLY).toBe(THREW)
      await expect.poll(() => reasonFor(node.call), PATIENTLY).toBeUndefined()
    })

    it.each(['otherCodeBlocks', 'debugged', 'paused'])(
      'does not blame a running call for an event loop stall that the call did not cause: %s',
      async (scenario) => {
        await using node = guardedProcess(store, scenario, 'retry')
        if (scenario === 'paused') {
          await node.line('pausing')
          await sleep(4_000)
          void node.stop('SIGCONT')
        }
        await node.line('finished')
        expect(await reasonFor(node.call)).toBeUndefined()
        const { output } = await node.stop('SIGKILL')
        expect(errorsIn(output)).toEqual([])
        expect(output.match(/while the inspector is open/g) ?? []).toHaveLength(
          scenario === 'debugged' ? 1 : 0,
        )
      },
    )
  },
)
