import { clearTimeout, setTimeout } from 'node:timers'
import { campaignIdOf } from '../../../shared/campaign-record.ts'
import { type Outcome, type Step, STEPS } from './steps.ts'
import type { TourCluster } from './tour-cluster.ts'
import { waitWithin } from './wait.ts'

export interface TourView {
  /** Why this run has no tour, if it has none. */
  readonly unavailable: string | undefined
  /** Whether `--tour` runs the steps, and not the page's buttons. */
  readonly isAutomatic: boolean
  /** The entity id of the campaign that the tour pauses. */
  readonly campaign: string | undefined
  /** The index of the step that a button may start now. */
  readonly next: number | undefined
  /** The time until the next step starts by itself. */
  readonly startsInMs: number | undefined
  readonly steps: readonly (StepResult & { readonly title: string; readonly does: string })[]
}

interface StepResult {
  readonly state: 'waiting' | 'running' | 'passed' | 'failed' | 'interrupted'
  /** What the step has observed, or why it has failed. */
  readonly saw: readonly string[]
  readonly tookMs?: number
  readonly timeline?: Outcome['timeline']
}

interface Settings extends Pick<TourView, 'unavailable' | 'isAutomatic'> {
  readonly cluster: TourCluster
  onChange(): void
  onNotice(text: string): void
}

type State =
  /** The nodes are starting or stopping, or `--tour` has ended. */
  | { readonly type: 'Closed' }
  | { readonly type: 'Ready'; readonly next: number; readonly startsAt?: number }
  | { readonly type: 'Running'; readonly ended: Promise<void> }

/** Runs the tour's steps in order, one at a time. If the tour fails or is abandoned, it undoes its faults. */
export class Tour {
  hasEnded = false
  readonly #settings: Settings
  readonly #stop = new AbortController()
  #state: State = { type: 'Closed' }
  #results: StepResult[] = []
  #campaign: string | undefined
  #memory = { entries: 0 }
  #timer: NodeJS.Timeout | undefined

  constructor(settings: Settings) {
    this.#settings = settings
  }

  get hasPassed(): boolean {
    return this.#results[STEPS.length - 1]?.state === 'passed'
  }

  view(): TourView {
    const { cluster, unavailable, isAutomatic } = this.#settings
    const ready = this.#state.type === 'Ready' ? this.#state : undefined
    const campaign = (ready?.next === 0 ? undefined : this.#campaign) ?? cluster.largestCampaign
    const names = [
      campaignIdOf(campaign ?? 'a campaign'),
      cluster.names.at(-1) ?? 'a node',
    ] as const
    return {
      unavailable,
      isAutomatic,
      campaign,
      next: isAutomatic ? undefined : ready?.next,
      startsInMs: ready?.startsAt && ready.startsAt - performance.now(),
      steps: STEPS.map((step, i) => ({
        title: step.title,
        does: step.does(...names),
        ...(this.#results[i] ?? { state: 'waiting', saw: [] }),
      })),
    }
  }

  /** Allows the first step. Call it once the traffic runs. */
  open(): void {
    const { unavailable, isAutomatic } = this.#settings
    if (unavailable === undefined) this.#offer(0, isAutomatic ? FIRST_TRAFFIC_MS : undefined)
  }

  /** Starts the step with this index for a button, or returns why it cannot start. The page has named `named`. */
  request(index: number, named?: string): string | undefined {
    const { unavailable, isAutomatic, next, campaign } = this.view()
    if (unavailable !== undefined) return unavailable
    if (isAutomatic) return '--tour is running the steps'
    if (next === undefined) return 'a step is running, or the nodes are not up; retry in a moment'
    if (index !== next) return `the next step is step ${next + 1}`
    const { obstacle } = this.#settings.cluster
    if (obstacle !== undefined) return obstacle
    if (named !== undefined && named !== campaign)
      return 'the campaign with the largest budget has just changed; read the step again'
    this.#start(index)
    return undefined
  }

  /** Interrupts a running step, and undoes the tour's faults. */
  async stop(): Promise<void> {
    this.#stop.abort()
    clearTimeout(this.#timer)
    // An interrupted step undoes the faults itself.
    if (this.#state.type === 'Running') await this.#state.ended
    const isUnfinished = this.#results.at(-1)?.state === 'passed'
    this.#state = { type: 'Closed' }
    if (isUnfinished) await this.undoFaults()
  }

  /** Heals the tour's partition, restarts the node that it has killed, and resumes its campaign. Never rejects. */
  async undoFaults(): Promise<void> {
    const { cluster } = this.#settings
    // The run can be stopped during the wait, and must then end soon although no node is up.
    let giveUpAt: number | undefined
    const obstacle = (): string | undefined => {
      if (!this.#stop.signal.aborted) return undefined
      giveUpAt ??= performance.now() + UNDO_AT_EXIT_MS
      return performance.now() >= giveUpAt ? 'the run is ending' : undefined
    }
    try {
      await cluster.endFault(!this.#stop.signal.aborted)
      if (cluster.hasPaused)
        await waitWithin(
          WAIT_MS,
          obstacle,
        )({
          what: 'the resume to be stored',
          read: () => cluster.resume(),
        })
    } catch (error) {
      this.#settings.onNotice(
        `the tour could not undo its faults, and retries at the next start: ${(error as Error).message}`,
      )
    }
  }

  #offer(next: number, startsInMs: number | undefined): void {
    this.#state = {
      type: 'Ready',
      next,
      ...(startsInMs !== undefined && { startsAt: performance.now() + startsInMs }),
    }
    if (startsInMs !== undefined && !this.#stop.signal.aborted)
      this.#timer = setTimeout(() => this.#start(next), startsInMs)
  }

  #start(index: number): void {
    clearTimeout(this.#timer)
    if (index === 0) {
      this.#campaign = this.#settings.cluster.largestCampaign
      this.#memory = { entries: 0 }
    }
    this.#results = [...this.#results.slice(0, index), { state: 'running', saw: [] }]
    this.#state = { type: 'Running', ended: this.#run(index) }
    this.#settings.onChange()
  }

  async #run(index: number): Promise<void> {
    const { isAutomatic } = this.#settings
    const result = (this.#results[index] = await this.#attempt(STEPS[index] as Step))
    this.#settings.onChange()
    if (result.state !== 'passed') await this.undoFaults()
    const next = result.state === 'passed' ? (index + 1) % STEPS.length : 0
    this.hasEnded = isAutomatic && next === 0
    const idleMs = next === 1 ? HOLD_MS : next === 2 ? PAUSE_MS : undefined
    if (this.hasEnded) this.#state = { type: 'Closed' }
    else this.#offer(next, isAutomatic ? 0 : idleMs)
    this.#settings.onChange()
  }

  async #attempt(step: Step): Promise<StepResult> {
    const [cluster, campaign] = [this.#settings.cluster, this.#campaign]
    const [startedAt, since] = [performance.now(), Date.now()]
    try {
      if (campaign === undefined) throw new Error('no campaign has ads in the index; resume one')
      const wait = waitWithin(WAIT_MS, () =>
        this.#stop.signal.aborted ? 'interrupted' : cluster.obstacle,
      )
      const outcome = await step.run({ cluster, campaign, wait, since, memory: this.#memory })
      return { state: 'passed', ...outcome, tookMs: performance.now() - startedAt }
    } catch (error) {
      return {
        state: this.#stop.signal.aborted ? 'interrupted' : 'failed',
        saw: [`${(error as Error).message}.`],
        tookMs: performance.now() - startedAt,
      }
    }
  }
}

/** How long traffic runs before `--tour` begins, so that the campaigns have leases and spend. */
const FIRST_TRAFFIC_MS = 2_000
/** How long each condition of a step may take. It is ample on a busy machine. */
const WAIT_MS = 90_000
/** How long the partition lasts after its step, if no button is pressed. */
const HOLD_MS = 20_000
/** How long the campaign stays paused after the healing, if no button is pressed. */
const PAUSE_MS = 60_000
const UNDO_AT_EXIT_MS = 10_000
