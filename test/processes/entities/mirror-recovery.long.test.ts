import { rmSync } from 'node:fs'
import { describe, expect, it, onTestFinished } from 'vitest'
import { expectMirrored, startNode, variablesOf } from '../support/mirror-nodes.ts'
import { postgresCopies, sql, until } from '../support/postgres-copies.ts'
import { postgresPrograms } from '../support/postgres-server.ts'
import { sampleFolder, troupe } from '../support/troupe-command.ts'

const programs = postgresPrograms()
const PORT = 5432

/** One node, and the lots `vase`, `lamp` and `clock`. */
async function running() {
  const project = sampleFolder('mirror-sample.ts')
  onTestFinished(() => rmSync(project, { recursive: true }))
  const servers = await postgresCopies(programs!)
  onTestFinished(() => servers.remove())
  await servers.init('primary')
  await servers.start('primary', PORT)
  const url = servers.urlOf(PORT)
  const node = await startNode(project, url)
  for (const [id, cents] of Object.entries(STORED)) await node.client.lot(id).bid(cents)
  return { project, url, node, run: servers.run }
}

const STORED = { vase: 10, lamp: 13, clock: 20 }

describe.skipIf(programs === undefined)('a mirror on PostgreSQL', { timeout: 300_000 }, () => {
  it('shows the restored states after a restore from a backup, and follows later changes', async () => {
    const { project, url, node, run } = await running()
    const old = [node, await startNode(project, url)]
    await run('pg_dump', '-Fc', '-f', 'backup.dump', url)
    const roster = "select version from troupe.coordination where name = 'roster'"
    const version = async () => Number((await sql(url, roster))[0].version)
    const atBackup = await version()
    const { lot } = node.client
    for (const cents of [11, 12, 14]) await lot('vase').bid(cents)
    await Promise.all([lot('lamp').close(), lot('clock').remove(), lot('rug').bid(30)])
    expect(await expectMirrored(old, url, 'open')).toEqual({ vase: 14, rug: 30 })
    await until('the roster has advanced', async () => (await version()) > atBackup + 2)

    await run('pg_restore', '--clean', '-d', url, 'backup.dump')
    await Promise.all(old.map(({ ended }) => ended))
    const nodes = await Promise.all([startNode(project, url), startNode(project, url)])
    for (const each of nodes) expect((await each.read()).atSetup.prices).toEqual(STORED)
    await nodes[0].client.lot('vase').bid(15)
    await nodes[1].client.lot('rug').bid(31)
    expect(await expectMirrored(nodes, url, 'open')).toEqual({ ...STORED, vase: 15, rug: 31 })
  })

  it('skips and logs the entity for which its function has blocked the event loop of a starting node', async () => {
    const { project, url, node } = await running()
    await node.stop()
    const blocking = { ...variablesOf(url), RELEASE: 'blocking' }
    const blocked = troupe(project, ['start', '--port', '0', '--host', '127.0.0.1'], blocking)
    onTestFinished(async () => void (await blocked.stop('SIGKILL')))
    const culprits = "select from troupe.coordination where name = 'culprits'"
    await until('the guard has recorded it', async () => (await sql(url, culprits)).length > 0)
    await blocked.stop('SIGKILL')

    const next = await startNode(project, url, blocking)
    expect((await next.read()).atSetup.prices).toEqual({ vase: 10, clock: 20 })
    const { output } = await next.stop()
    const line = output.split('\n').find((each) => each.includes('entity cannot be mirrored'))
    expect(JSON.parse(line ?? '{}')).toMatchObject({
      mirror: 'prices',
      id: 'lamp',
      err: { code: 'CALL_ENDS_NODE', message: expect.stringContaining('blocked the event loop') },
    })

    const repaired = await startNode(project, url)
    expect((await repaired.read()).atSetup.prices).toEqual(STORED)
  })
})
