import { expect, it, onTestFinished } from 'vitest'
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { sampleFolder, troupeStart } from '../support/troupe-command.ts'

const APP = `
import { defineApp, refOf } from 'troupe'
import { Behaviors, request } from 'troupe/actor'
import { EntityType } from 'troupe/sharding'

const User = EntityType.create('user', () => Behaviors.receive(({ replyTo }) => (replyTo.tell(process.env.NAME), Behaviors.same)))
const options = { attempts: 3, retryTimeouts: false, timeoutMs: 60_000 }
export default defineApp({
  name: 'shop',
  entities: { user: User },
  http: (node) => async ({ url }, response) =>
    response.end(await request(refOf(node, User, url), { type: 'Get' }, options).catch(({ code }) => code)),
})`

// In the simulator, sharding learns of a removal before the retry does.
it("with retryTimeouts: false, requests to a killed node's entities are still retried and succeed on the surviving node", async () => {
  const folder = sampleFolder()
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  writeFileSync(join(folder, 'app.ts'), APP)
  async function start(name: string) {
    const node = await troupeStart(folder, { TROUPE_STORE: join(folder, 'store'), NAME: name })
    onTestFinished(async () => void (await node.stop('SIGKILL')))
    return node
  }
  const [victim, survivor] = [await start('victim'), await start('survivor')]
  const askAll = async () =>
    new Set(
      await Promise.all(
        Array.from({ length: 40 }, async (_, id) => (await fetch(`${survivor.url}/${id}`)).text()),
      ),
    )
  expect(await askAll()).toContain('victim')
  await victim.stop('SIGKILL')
  expect(await askAll()).toEqual(new Set(['survivor']))
}, 180_000)
