import { copyFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import { newStore, patienceOf, sidesOf } from './sides.ts'

describe('0.7.0 compatibility: request attempts and startWithinMs', () => {
  const sides = sidesOf('0.7.0')

  it.each([
    ['current', 'current', 'repeated'],
    ['current', 'released', 'late,repeated,repeated,repeated'],
    ['released', 'current', 'late,repeated,repeated,repeated'],
  ] as const)(
    "an actor skips expired and duplicate requests only if both nodes run the current code (caller's code: %s; actor's code: %s; handled requests: %s)",
    async (from, to, runs) => {
      const variables = { TROUPE_STORE: await newStore('folder'), ...patienceOf('0.7.0') }
      async function start({ project, checkout }: (typeof sides)['current']) {
        copyFileSync(join(import.meta.dirname, 'attempts-app.ts'), join(project, 'app.ts'))
        const node = await troupeStart(project, variables, checkout)
        onTestFinished(async () => void (await node.stop('SIGKILL')))
        return async (name: string, options: object = {}) =>
          (await fetch(`${node.url}/${name}?${JSON.stringify(options)}`)).text()
      }
      const host = await start(sides[to])
      const ask = await start(sides[from])

      // A limit that ended before the timeout could reject the ask in the singleton's proxy.
      const startWithinMs = 2_000

      await ask('hold')
      expect(await ask('late', { startWithinMs, timeoutMs: 100 })).toBe('ASK_TIMED_OUT')
      expect(await ask('repeated', { attempts: 3, timeoutMs: 100 })).toBe('ASK_TIMED_OUT')
      await ask('ping')
      await sleep(startWithinMs + 10)
      await host('release')
      expect(await ask('report', { attempts: 2, startWithinMs: 60_000 })).toBe(runs)
    },
  )
})
