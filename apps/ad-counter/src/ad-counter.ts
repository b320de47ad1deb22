import type { NodeContext } from 'troupe'
import type { Edge } from 'troupe/edge'
import type { AdCounterConfig } from './config.ts'
import { activeAds, activeAdsOf, countView, viewsOf } from './device.ts'
import { offlinePlan, onlinePlan, type Step } from './plan.ts'
import { publish } from './program.ts'
import { type AdCounterReport, roundReport, type RoundReport, type Visit } from './report.ts'
import { namesOf, type Round, roundsOf } from './round.ts'

export interface Deployment {
  readonly nodes: readonly NodeContext[]
  openClient(name: string): Promise<Edge>
  sleep(ms: number): Promise<void>
}

export async function runAdCounter(
  deployment: Deployment,
  config: AdCounterConfig,
  onRound: (round: RoundReport) => void = () => {},
): Promise<AdCounterReport> {
  const { limit, requests, seed, pauseMs } = config
  const names = namesOf('client', config.clients)
  const clients = new Map<string, Edge>()
  const rounds: RoundReport[] = []
  try {
    for (const name of names) clients.set(name, await deployment.openClient(name))
    for (const round of roundsOf(config)) {
      const plan = (round.name === 'online' ? onlinePlan : offlinePlan)({
        clients: names,
        requests,
        seed,
      })
      const report = await runRound({ deployment, clients, round, plan, pauseMs })
      rounds.push(report)
      onRound(report)
    }
  } finally {
    await Promise.all(Array.from(clients.values(), (edge) => edge.close()))
  }
  const links = deployment.nodes.map(({ cluster }) => cluster.metrics)
  return {
    nodes: links.length,
    clients: clients.size,
    limit,
    seed,
    lost: rounds.reduce((sum, { lost }) => sum + lost, 0),
    replicasAgree: rounds.every(({ replicasAgree }) => replicasAgree),
    linkMessages: links.reduce((sum, { messagesSent }) => sum + messagesSent, 0),
    linkBytes: links.reduce((sum, { bytesSent }) => sum + bytesSent, 0),
    rounds,
  }
}

interface Run {
  readonly deployment: Deployment
  readonly clients: ReadonlyMap<string, Edge>
  readonly round: Round
  readonly plan: readonly Step[]
  readonly pauseMs: number
}

async function runRound(run: Run): Promise<RoundReport> {
  const { deployment, round, plan } = run
  const { data, system } = deployment.nodes[0] as NodeContext
  const { clock } = system.platform
  const clients = [...run.clients.values()]
  const active = activeAdsOf(round)
  await publish(data, round)
  const subscriptions = clients.map((edge) => edge.subscribe(active))
  await Promise.all(
    clients.map((edge) =>
      edge.whenReached(active, ({ size }) => size === round.adIds.length, WAIT),
    ),
  )

  const visits = await follow(run)
  const endedAt = clock.monotonicMs()
  await Promise.all(clients.map((edge) => edge.whenSynced(WAIT)))
  const agreedAfterMs = (await converges(deployment)) ? clock.monotonicMs() - endedAt : undefined
  const full = round.adIds.filter(
    (id) => visits.filter(({ adId }) => adId === id).length >= round.limit,
  )
  const withdrawals = await Promise.allSettled(
    clients.map((edge) => edge.whenReached(active, (ads) => !full.some((id) => ads.has(id)), WAIT)),
  )
  for (const unsubscribe of subscriptions) unsubscribe()
  await converges(deployment)
  const nodes = deployment.nodes.map((node) => ({
    digest: node.data.digest(),
    counts: new Map(round.adIds.map((id) => [id, node.data.read(viewsOf(round, id))?.value ?? 0])),
  }))
  const allStopped = withdrawals.every(({ status }) => status === 'fulfilled')
  return roundReport(round, { plan, visits, nodes, allStopped, agreedAfterMs })
}

async function follow({ deployment, clients, round, plan, pauseMs }: Run): Promise<Visit[]> {
  const visits: Visit[] = []
  for (const { type, client } of plan) {
    const edge = clients.get(client) as Edge
    if (type === 'GoOffline') edge.disconnect()
    else if (type === 'GoOnline') edge.connect()
    else {
      const [adId] = activeAds(edge, round)
      visits.push({ client, adId, wasOffline: edge.status === 'offline' })
      if (adId !== undefined) await countView(edge, round, adId)
    }
    if (pauseMs > 0) await deployment.sleep(pauseMs)
  }
  return visits
}

async function converges(deployment: Deployment): Promise<boolean> {
  for (let waitedMs = 0; waitedMs < WAIT.timeoutMs; waitedMs += POLL_MS) {
    if (new Set(deployment.nodes.map(({ data }) => data.digest())).size === 1) return true
    await deployment.sleep(POLL_MS)
  }
  return false
}

const WAIT = { timeoutMs: 60_000 }
const POLL_MS = 5
