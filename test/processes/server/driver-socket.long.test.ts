import { once } from 'node:events'
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from 'troupe/client'
import { expect, it } from 'vitest'
import { WebSocket } from 'ws'
import { writeExamples } from '../../repo/examples.ts'
import type { Untyped } from '../../repo/fault-claims/manual-app.ts'
import { root } from '../../repo/repository.ts'
import { troupeDev } from '../support/troupe-command.ts'

it("the socket of docs/http.md pushes an entity's changes through a failover, and refuses an unknown token", async () => {
  const examples = join(import.meta.dirname, '.examples')
  writeExamples(root, examples)
  const folder = join(examples, 'http')
  renameSync(join(folder, 'rides-app.ts'), join(folder, 'app.ts'))
  await using dev = await troupeDev(folder)
  const owner = JSON.parse((await dev.run('inspect', 'driver/ann', '--json')).output).node
  const other = dev.nodes.find(({ name }) => name !== owner)!
  const url = `${other.url.replace('http', 'ws')}/driver`
  const client = connect<Untyped>(other.url) as Untyped
  const phone = new WebSocket(url, 'a-random-token')
  const rides: string[] = []
  phone.on('message', (data: Buffer) => rides.push(data.toString()))
  await expect.poll(() => rides, { timeout: 30_000 }).toEqual(['none'])
  await client.driver('ann').assign('first')
  await expect.poll(() => rides, { timeout: 30_000 }).toEqual(['none', 'first'])

  expect((await dev.run('node', 'kill', owner)).code).toBe(0)
  await client.driver('ann').assign('second')
  await expect.poll(() => rides, { timeout: 30_000 }).toEqual(['none', 'first', 'second'])
  phone.close()
  expect((await once(new WebSocket(url, 'unknown'), 'close'))[0]).toBe(1008)
})
