import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import { describe, expect, it, onTestFinished } from 'vitest'
import { troupeStart } from '../../processes/support/troupe-command.ts'
import { RELEASE } from './releases.ts'
import type app from './round-trip-app.ts'
import { bothSides, installApp, newStore, PATIENCE, type Side } from './sides.ts'

describe(`three nodes on PostgreSQL that go from release ${RELEASE} to this checkout and back`, () => {
  const { released, current } = bothSides()

  it('apply each call once, and keep deleted fields, streams and the first writes of stored actors', async () => {
    const [store, token] = [await newStore('PostgreSQL'), 'the-token-of-the-tests']
    async function start(side: Side) {
      installApp(side, readFileSync(join(import.meta.dirname, 'round-trip-app.ts'), 'utf8'))
      const variables = {
        TROUPE_STORE: store,
        TROUPE_TOKEN: token,
        TROUPE_ADVERTISED_HOST: '127.0.0.1',
      }
      const node = await troupeStart(side.project, { ...variables, ...PATIENCE }, side.checkout)
      onTestFinished(async () => void (await node.stop('SIGKILL')))
      return {
        ...node,
        account: connect<typeof app>(node.url, { token }).account,
        basket: async (path: string) => (await fetch(`${node.url}/${path}`)).json(),
      }
    }
    const nodes = [await start(released), await start(released), await start(released)]
    const names: string[][] = Array.from({ length: 12 }, () => [])
    let steps = 0
    /** Uses the two newest nodes, which do not stop during the step. */
    async function step() {
      const [one, other] =
        steps % 2 === 0 ? [nodes.at(-1)!, nodes.at(-2)!] : [nodes.at(-2)!, nodes.at(-1)!]
      const [name, id] = [`n${steps}`, steps++ % names.length]
      const options = { idempotencyKey: name }
      const count = names[id]!.push(name)
      expect(await one.account(`${id}`, options).deposit(name)).toBe(count)
      expect(await other.account(`${id}`, options).deposit(name), 'the repeat').toBe(count)
      expect(await one.basket(`Get/${name}`)).toEqual([])
      expect(await other.basket(`Add/${name}/${name}`)).toEqual([name])
    }
    async function during(change: Promise<unknown>) {
      let isOver = false
      const traffic = async () => {
        for (; !isOver; await sleep(10)) await step()
      }
      await Promise.all([change.finally(() => (isOver = true)), traffic()])
    }

    for (const side of [current, current, current, released, released, released]) {
      await during(start(side).then((node) => nodes.push(node)))
      await during(nodes.shift()!.stop())
      await during(sleep(1_000))
    }

    const [{ account, basket }] = nodes as [(typeof nodes)[0]]
    expect(steps).toBeGreaterThan(100)
    for (const [id, expected] of names.entries()) {
      expect(await account(`${id}`).get()).toEqual({ deposits: expected.length })
      expect(await Array.fromAsync(account.stream(`${id}`, 'log'), ({ entry }) => entry)).toEqual(
        expected,
      )
      for (const name of expected) expect(await basket(`Get/${name}`)).toEqual([name])
    }
  }, 400_000)
})
