import { copyFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it, onTestFinished } from 'vitest'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import { newStore, patienceOf, sidesOf } from './sides.ts'

describe("a three-node cluster on PostgreSQL that is upgraded from release 0.8.0 to `defaults: '0.9'`", () => {
  const { released, current } = sidesOf('0.8.0')

  it('loses no message queued in a router pool during the first rolling deploy after the upgrade', async () => {
    const variables = { TROUPE_STORE: await newStore('PostgreSQL'), ...patienceOf('0.8.0') }
    async function start(side: typeof current) {
      copyFileSync(join(import.meta.dirname, 'defaults-app.ts'), join(side.project, 'app.ts'))
      const node = await troupeStart(
        side.project,
        { ...variables, DEFAULTS: side === current ? '1' : '' },
        side.checkout,
      )
      onTestFinished(async () => void (await node.stop('SIGKILL')))
      return node
    }
    const nodes = [await start(released), await start(released), await start(released)]
    const counts: string[] = []
    const deployed = new AbortController()
    async function traffic() {
      for (let id = 0; !deployed.signal.aborted; id++, await sleep(20))
        counts.push(await (await fetch(`${nodes.at(-1)!.url}/${id}`)).text())
    }
    async function deployTwice() {
      for (let i = 0; i < 6; i++) {
        await nodes.shift()!.stop('SIGTERM')
        nodes.push(await start(current))
      }
    }
    await Promise.all([traffic(), deployTwice().finally(() => deployed.abort())])

    expect(counts.length).toBeGreaterThan(10)
    expect(counts).toEqual(counts.map((_, id) => `${Math.floor(id / 10) + 1}`))
    expect(readFileSync(join(current.project, 'mails'), 'utf8').trim().split('\n')).toHaveLength(36)
  }, 300_000)
})
