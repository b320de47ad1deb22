import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BenchCase, Figure, Suite } from './harness/bench-case.ts'
import { alsoAtMost } from './harness/goals.ts'
import { verify } from './harness/measure.ts'
import { CommandProcess, WAIT_MS_MAX } from './harness/command-process.ts'
import type { Commands, Shape } from './pauses-node.ts'

/** The longest turn of a serving node's event loop during ordinary events. The baseline has a tenth of the data. */
export const suite: Suite = ({ quick }) => {
  const entries = quick ? 1_000 : Number(process.env['BENCH_ENTITIES'] ?? 100_000)
  const caseOf = (
    name: string,
    count: number,
    situation: Situation,
    goalMs?: number,
  ): BenchCase => ({
    name,
    unit: `ms for ${count.toLocaleString('en')}`,
    ours: () => inCluster(situation, count),
    ...(!quick && { raw: () => inCluster(situation, count / 10), rawName: 'a tenth of the data' }),
    goals: goalMs === undefined ? [] : [alsoAtMost('withoutGcMs', goalMs)],
    // A takeover waits for minutes, and its many turns already vary as rounds would.
    rounds: { rounds: name.startsWith('pruning') ? 1 : 3, warmUps: 0 },
  })
  return [
    caseOf('reminders', entries / 2, reminders, 100),
    ...(['map', 'counter-keys'] as const).flatMap((shape) => [
      caseOf(`join-${shape}`, entries, joining(shape)),
      caseOf(`leave-${shape}`, entries, leaving(shape)),
    ]),
    caseOf('pruning-counter-keys', entries, pruning('counter-keys'), 50),
    caseOf('pruning-counter-map', entries, pruning('counter-map'), 100),
  ]
}

type NodeProcess = CommandProcess<Commands>
type Situation = (startNode: () => Promise<NodeProcess>, count: number) => Promise<Figure>

async function reminders(startNode: () => Promise<NodeProcess>, count: number): Promise<Figure> {
  const node = await startNode()
  // The first pass shows how long it takes to set the reminders.
  const startedAt = Date.now()
  await node.run('remind', count, startedAt + 86_400_000)
  await node.run('remind', count, 2 * Date.now() - startedAt + 2_000)
  verify('reminders before the due time', await node.run('reminded'), 0)
  return await longestTurn([node], () => until(async () => (await node.run('reminded')) >= count))
}

function joining(shape: Shape): Situation {
  return async (startNode, count) => {
    const nodes = await filled(startNode, shape, count)
    let joiner!: NodeProcess
    const figure = await longestTurn(nodes, async () => void (joiner = await startNode()))
    verify('entries on the joiner', await joiner.run('count', shape, count), count)
    return figure
  }
}

function leaving(shape: Shape): Situation {
  return async (startNode, count) => {
    const [writer, heir] = await filled(startNode, shape, count)
    const figure = await longestTurn([writer, heir], async () => {
      await writer.run('stop')
      await until(async () => (await heir.run('members')) === 1)
    })
    verify('entries after the leave', await heir.run('count', shape, count), count)
    return figure
  }
}

function pruning(shape: Shape): Situation {
  return async (startNode, count) => {
    const [writer, second] = await filled(startNode, shape, count)
    const [nodes, uid] = [[second, await startNode()], await writer.run('uid')]
    await writer.run('stop')
    const figure = await longestTurn(nodes, async () => {
      for (const node of nodes)
        await until(async () => !(await node.run('hasCountOf', shape, count, uid)))
    })
    for (const node of nodes)
      verify('exact counts after the takeover', await node.run('count', shape, count), count)
    return figure
  }
}

/** Starts two nodes, and writes the entries on the first. */
async function filled(
  startNode: () => Promise<NodeProcess>,
  shape: Shape,
  count: number,
): Promise<[NodeProcess, NodeProcess]> {
  const [writer, other] = [await startNode(), await startNode()]
  await writer.run('fill', shape, count)
  await until(async () => (await other.run('count', shape, count)) === count)
  // The first round of anti-entropy hashes what was just written.
  await sleep(3_000)
  return [writer, other]
}

async function longestTurn(nodes: NodeProcess[], event: () => Promise<void>): Promise<Figure> {
  for (const node of nodes) await node.run('begin')
  await event()
  const turns = await Promise.all(nodes.map((node) => node.run('end')))
  return {
    value: Math.max(...turns.map(({ ms }) => ms)),
    also: { withoutGcMs: Math.max(...turns.map(({ withoutGcMs }) => withoutGcMs)) },
  }
}

async function until(isReached: () => Promise<boolean>): Promise<void> {
  const deadline = Date.now() + WAIT_MS_MAX
  while (!(await isReached())) {
    verify('the event has ended in time', Date.now() < deadline, true)
    await sleep(500)
  }
}

async function inCluster(situation: Situation, count: number): Promise<Figure> {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-pauses-'))
  const nodes: NodeProcess[] = []
  try {
    return await situation(async () => {
      const node = new CommandProcess<Commands>(join(import.meta.dirname, 'pauses-node.ts'), [
        folder,
      ])
      nodes.push(node)
      await node.reply()
      return node
    }, count)
  } finally {
    await Promise.all(nodes.map((node) => node.kill()))
    rmSync(folder, { recursive: true, force: true })
  }
}
