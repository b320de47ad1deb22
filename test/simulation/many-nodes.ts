import { TestCluster } from '@troupe/testkit/cluster'

/** What a cluster of many nodes took. */
export interface Crowded {
  /** From the start of all until all were Up in the eyes of all, in virtual milliseconds. */
  readonly upMs: number
  /** For how long this machine has computed that, on all its cores together. */
  readonly cpuMs: number
  /** From the death of a tenth until all others had removed them, in virtual milliseconds. */
  readonly removedMs: number
}

/**
 * So many nodes start at once, and a tenth of them die at once: whole actor systems, with the real frames
 * between them. Fails when it takes more than three virtual minutes, or one for the dead.
 */
export async function manyNodes(count: number): Promise<Crowded> {
  const cluster = new TestCluster({ nodes: count })
  const { clock, nodes } = cluster
  const before = process.cpuUsage()
  await cluster.form('180s')
  const { user, system } = process.cpuUsage(before)
  const upMs = clock.now
  await clock.advance('10s')

  const diedAt = clock.now
  for (const [i, node] of nodes.entries()) if (i % 10 === 5) node.crash()
  const left = nodes.filter(({ isRunning }) => isRunning).map(({ name }) => name)
  await clock.until(() => cluster.isFormed(left), '60s', 'a cluster without the dead')
  const removedMs = clock.now - diedAt
  cluster.stop()
  return { upMs, cpuMs: (user + system) / 1_000, removedMs }
}
