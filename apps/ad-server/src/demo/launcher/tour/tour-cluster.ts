import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeStats } from '../../../admin/node-stats.ts'
import type { ServeAnswer } from '../../../serving/routes/ad-answer.ts'
import { campaignIdOf } from '../../../shared/campaign-record.ts'
import type { HttpLoad } from '../../load/http-load.ts'
import type { LocalNodes } from '../local-nodes.ts'
import type { InjectedFault } from '../node-health.ts'

/** The fields of a timeline entry that the tour reads. */
export interface Entry {
  readonly seq: number
  readonly at: number
  readonly node: string
  readonly kind: string
  readonly type: string
  readonly id: string
  readonly name: string
  readonly status: string
  /** The number of replicated writes that the entry has led to. */
  readonly writes?: number
  readonly acknowledgements?: readonly { readonly node: string }[]
}

export interface PageView {
  readonly campaigns: readonly string[]
  /** Why the page has got no ad, if it has none. */
  readonly reason: string | undefined
}

export interface Spend {
  readonly date: string
  readonly spentMicros: number
  readonly history: readonly Omit<Spend, 'history'>[]
}

/**
 * The tour's access to the nodes. Each read is a new request to the named node, so a step never reports a stale figure.
 * A campaign is named by its entity id.
 */
export class TourCluster {
  readonly #nodes: LocalNodes
  /** Names the campaign that the tour has paused. A file outlives a killed launcher, as the pause does. */
  readonly #pausedFile: string
  readonly #load: HttpLoad
  #fault: { readonly node: string; readonly cure: 'heal' | 'restart' } | undefined

  constructor(nodes: LocalNodes, folder: string, load: HttpLoad) {
    this.#nodes = nodes
    this.#pausedFile = join(folder, 'paused-by-tour')
    this.#load = load
  }

  get names(): string[] {
    return this.#nodes.observed.map(({ name }) => name)
  }

  /** Each node's state, such as `up` or `isolated`. */
  get phases(): string[] {
    return this.#nodes.observed.map(({ phase }) => phase)
  }

  /** The campaign with the largest budget among those in the index, which is served most often. */
  get largestCampaign(): string | undefined {
    const stats = this.#nodes.observed.find(({ phase, stats }) => phase === 'up' && stats)?.stats
    return stats?.campaigns
      .filter(({ campaignId }) => stats.indexEntriesByCampaign[campaignId])
      .toSorted((a, b) => b.budgetMicros - a.budgetMicros)[0]?.campaignId
  }

  /** Names a fault that the user has injected, and its remedy. No step undoes such a fault, so it would wait in vain. */
  get obstacle(): string | undefined {
    for (const node of this.names)
      for (const fault of this.#nodes.faultsOf(node))
        if (node !== this.#fault?.node || CURES[fault] !== this.#fault.cure)
          return `${node} is ${fault}; ${CURES[fault]} it first`
    return undefined
  }

  get hasPaused(): boolean {
    return existsSync(this.#pausedFile)
  }

  /** Cuts a node off until `endFault`. The hold keeps the majority from evicting it. */
  async isolate(node: string): Promise<void> {
    this.#fault = { node, cure: 'heal' }
    await this.#nodes.cluster?.fault('isolate', node, { hold: true })
  }

  async kill(node: string): Promise<void> {
    this.#fault = { node, cure: 'restart' }
    await this.#nodes.cluster?.fault('kill', node)
  }

  /** Heals or restarts the node of the latest fault. A run that is stopping needs no restart. */
  async endFault(mayRestart = true): Promise<void> {
    const fault = this.#fault
    this.#fault = undefined
    if (fault && (mayRestart || fault.cure === 'heal'))
      await this.#nodes.cluster?.fault(fault.cure, fault.node)
  }

  async pause(campaign: string, node: string): Promise<void> {
    writeFileSync(this.#pausedFile, campaignIdOf(campaign))
    await this.#request(node, `${pathOf(campaign)}/pause`, 'POST')
  }

  /** Resumes the campaign that a tour has paused, unless it was deleted meanwhile. */
  async resume(): Promise<void> {
    const id = encodeURIComponent(readFileSync(this.#pausedFile, 'utf8'))
    const node = this.names[Math.max(0, this.phases.indexOf('up'))] as string
    await this.#request(node, `/v1/admin/campaigns/${id}/resume`, 'POST').catch((error) => {
      if ((error as { statusCode?: number }).statusCode !== 404) throw error
    })
    rmSync(this.#pausedFile)
  }

  /** Returns the number of the campaign's index entries in each node's replica. */
  entriesOf(campaign: string): Promise<number[]> {
    return Promise.all(
      this.names.map(async (node) => {
        const stats = await this.#request<NodeStats>(node, '/v1/admin/stats')
        return stats.indexEntriesByCampaign[campaign] ?? 0
      }),
    )
  }

  /** Requests the ads of a random page from one node. */
  async viewPage(node: string): Promise<PageView> {
    const url = this.#urlOf(node) + this.#load.nextPath()
    const response = await fetch(url, { signal: AbortSignal.timeout(15_000) })
    if (!response.ok) throw new Error(await response.text())
    const ads = response.status === 204 ? [] : ((await response.json()) as ServeAnswer).ads
    const reason = response.headers.get('x-ad-reason') ?? undefined
    return { campaigns: ads.flatMap((ad) => ad?.campaignId ?? []), reason }
  }

  async statusOf(campaign: string, node: string): Promise<string> {
    return (await this.#request<{ status: string }>(node, pathOf(campaign))).status
  }

  /** Returns how long the node can still pay for the campaign's ads without a new budget lease. */
  async leaseMsOf(campaign: string, node: string): Promise<number> {
    const { campaigns } = await this.#request<NodeStats>(node, '/v1/admin/stats')
    return campaigns.find(({ campaignId }) => campaignId === campaign)?.leaseMs ?? 0
  }

  /** Suspends the simulated traffic until `work` has settled. */
  withoutTraffic<T>(work: () => Promise<T>): Promise<T> {
    this.#load.isSuspended = true
    return work().finally(() => (this.#load.isSuspended = false))
  }

  /** Asks the campaign's entity for its spend, through `node`. */
  spendOf(campaign: string, node: string): Promise<Spend> {
    return this.#request(node, `${pathOf(campaign)}/spend`)
  }

  async nodeOf(campaign: string): Promise<string | undefined> {
    const placement = await this.#nodes.placementOf('campaign')
    return [...placement].find(([, ids]) => ids.includes(campaign))?.[0]
  }

  async timeline(filter: Readonly<Record<string, string>>): Promise<readonly Entry[]> {
    const query = new URLSearchParams({ actors: 'true', last: '1000', ...filter })
    return (await this.#nodes.dashboard<{ entries: Entry[] }>(`timeline?${query.toString()}`))
      .entries
  }

  async #request<T>(node: string, path: string, method?: string): Promise<T> {
    return (await this.#nodes.request(this.#urlOf(node) + path, method)) as T
  }

  #urlOf(node: string): string {
    const url = this.#nodes.cluster?.nodes.find(({ name }) => name === node)?.url
    if (url === undefined) throw new Error(`${node} is not up`)
    return url
  }
}

function pathOf(campaign: string): string {
  return `/v1/admin/campaigns/${encodeURIComponent(campaignIdOf(campaign))}`
}

const CURES: Readonly<Record<InjectedFault, string>> = {
  down: 'restart',
  isolated: 'heal',
  paused: 'resume',
  'cut from the store': 'heal',
}
