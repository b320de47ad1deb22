import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { NodeStats } from '../../../admin/node-stats.ts'
import type { ServeAnswer } from '../../../serving/routes/ad-answer.ts'
import { campaignIdOf } from '../../../shared/campaign-record.ts'
import type { HttpLoad } from '../../load/http-load.ts'
import type { LocalNodes } from '../local-nodes.ts'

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
    const stats = this.#nodes.observed.find((node) => node.stats)?.stats
    return stats?.campaigns
      .filter(({ campaignId }) => stats.indexEntriesByCampaign[campaignId])
      .toSorted((a, b) => b.budgetMicros - a.budgetMicros)[0]?.campaignId
  }

  get hasPaused(): boolean {
    return existsSync(this.#pausedFile)
  }

  /** Cuts a node off until `endFault`. The hold keeps the majority from evicting it. */
  async isolate(node: string): Promise<void> {
    await this.#nodes.cluster?.fault('isolate', node, { hold: true })
    this.#fault = { node, cure: 'heal' }
  }

  async kill(node: string): Promise<void> {
    await this.#nodes.cluster?.fault('kill', node)
    this.#fault = { node, cure: 'restart' }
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
    await this.#request(node, `/v1/admin/campaigns/${campaignIdOf(campaign)}/pause`, 'POST')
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

  /** Requests the ads of a random page from one node, and returns their campaigns. */
  async viewPage(node: string): Promise<string[]> {
    const answer = await this.#request<ServeAnswer | undefined>(node, this.#load.nextPath())
    return answer?.ads.flatMap((ad) => ad?.campaignId ?? []) ?? []
  }

  /** Suspends the simulated traffic until `work` has settled. */
  withoutTraffic<T>(work: () => Promise<T>): Promise<T> {
    this.#load.isSuspended = true
    return work().finally(() => (this.#load.isSuspended = false))
  }

  /** Asks the campaign's entity for its spend, through `node`. */
  spendOf(campaign: string, node: string): Promise<Spend> {
    return this.#request(node, `/v1/admin/campaigns/${campaignIdOf(campaign)}/spend`)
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
    const url = this.#nodes.cluster?.nodes.find(({ name }) => name === node)?.url
    if (url === undefined) throw new Error(`${node} is not up`)
    return (await this.#nodes.request(`${url}${path}`, method)) as T
  }
}
