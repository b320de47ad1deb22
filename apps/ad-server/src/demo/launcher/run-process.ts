import { randomBytes } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { readAdminToken } from '../../admin-token.ts'
import { AdServerError } from '../../errors.ts'
import { DAY_MS, ScenarioClock, type ScenarioOrigin } from '../../scenario-clock.ts'
import { SeededRandom } from '../../serving/sampling/random.ts'
import type { CatalogData } from '../../catalog/catalog-data.ts'
import { builtInDrive, catalogDrive } from '../scenario/built-in.ts'
import { withLandingPages } from '../scenario/campaigns.ts'
import { readRecordings } from '../scenario/replay-file.ts'
import { replayDrive } from '../scenario/replay.ts'
import type { Drive } from '../scenario/traffic.ts'
import { type Config, tourObstacle } from '../config.ts'
import { HttpLoad } from '../load/http-load.ts'
import { HttpPage } from '../page/http-page.ts'
import type { PageEvent, RunPhase } from '../page/page-event.ts'
import { actorRows, INDEX_LINES } from '../report/actor-rows.ts'
import { durationText } from '../report/figure-text.ts'
import { finalReport } from '../report/final-report.ts'
import { type Observation, Summaries, type Summary } from '../report/summary.ts'
import { replicaText } from '../report/summary-lines.ts'
import { TourCluster } from './tour/tour-cluster.ts'
import { Tour } from './tour/tour.ts'
import { takeDataFolder } from './data-file.ts'
import { type NodePorts, nodePorts } from './http-ports.ts'
import { IndexWatch } from './index-watch.ts'
import { KillPlan } from './kill-plan.ts'
import { IMPORTED_FILE, LocalNodes } from './local-nodes.ts'
import { ScenarioTime } from './scenario-time-file.ts'

export interface Display {
  /**
   * Called before the nodes start. `access` is a text that tells the user how to watch an auction and reach the admin
   * API. `links` holds shorter lines with the same URLs, for an 80-column terminal.
   */
  prepared(drive: Drive, pageUrl: string, access: string, links: readonly string[]): void
  /** Called about twice a second with the current figures, and when a step of the tour starts or ends. */
  summary(event: PageEvent): void
  /** Called for each notice. `at` is the time since the load began. */
  notice(text: string, at: string): void
  /** Called with the final report, after all nodes have stopped. */
  finished(report: Readonly<Record<string, unknown>>): void
}

/**
 * Runs the nodes, the demo page and the simulated traffic until the time is up, the tour has ended, or `stop` aborts.
 * Resolves with false if a step of `--tour` has not passed. Throws `AdServerError`.
 */
export async function runAdServer(
  flags: Config,
  display: Display,
  stop: AbortSignal,
): Promise<boolean> {
  const config = { ...flags, adminToken: readAdminToken(flags.adminToken) }
  const drive = await driveOf(config)
  if (config.tour && drive.scenario.name !== 'built-in')
    throw new AdServerError('INVALID_SCENARIO', OWN_CATALOG)
  const ports = await nodePorts(config.nodes, '127.0.0.1', config.basePort)
  const folder = await takeDataFolder(config.dataFolder)
  try {
    return await new Run({ config, display, stop, drive, ports, folder: folder.path }).run()
  } finally {
    await folder.release()
  }
}

async function driveOf({
  catalogFile,
  dataFolder,
  replayFolder,
  rate,
  speed,
}: Config): Promise<Drive> {
  // With `--rate 0` the user sends the traffic at an unknown rate, so size the campaigns' budgets for the default rate.
  const demand = { slotsPerDay: (rate || 100) * 3 * (86_400 / speed) }
  if (replayFolder !== undefined)
    return replayDrive(replayFolder, await readRecordings(replayFolder), demand)
  if (catalogFile !== undefined) {
    const { readCatalog } = await import('../../catalog/catalog-file.ts')
    return catalogDrive({ ...(await readCatalog(catalogFile)), name: 'catalog' })
  }
  // If the previous run used a user's catalog, reuse that catalog instead of the built-in scenario.
  const file = dataFolder && join(dataFolder, IMPORTED_FILE)
  const last =
    file && existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as CatalogData) : undefined
  return last?.name === 'catalog' ? catalogDrive(last) : builtInDrive(demand)
}

interface RunSettings {
  readonly config: Config
  readonly display: Display
  readonly stop: AbortSignal
  readonly drive: Drive
  readonly ports: readonly NodePorts[]
  readonly folder: string
}

class Run {
  readonly #settings: RunSettings
  readonly #adminToken: string
  readonly #time: ScenarioTime
  readonly #origin: ScenarioOrigin
  readonly #nodes: LocalNodes
  readonly #load: HttpLoad
  readonly #page: HttpPage
  readonly #tour: Tour
  readonly #recent = new Summaries()
  readonly #overall = new Summaries('whole run')
  #event: PageEvent | undefined
  #notices: readonly string[] = []
  #loadStartedAt: number | undefined
  #loadEndedAt: number | undefined

  constructor(settings: RunSettings) {
    const { config, ports, folder } = settings
    this.#time = new ScenarioTime(folder, settings.drive.scenario.name)
    const drive = this.#time.resume(settings.drive)
    this.#settings = { ...settings, drive }
    this.#adminToken = config.adminToken ?? randomBytes(16).toString('hex')
    this.#origin = {
      speed: config.speed,
      realStartMs: Date.now(),
      scenarioStartMs: drive.traffic.startMs,
    }
    this.#nodes = new LocalNodes({
      ports,
      folder,
      adminToken: this.#adminToken,
      onNotice: (text) => this.#notice(text),
    })
    this.#load = new HttpLoad({
      ...drive,
      random: new SeededRandom(config.seed),
      rate: config.rate,
      scenarioNow: () => this.#scenarioNow(),
      targets: () => this.#nodes.urls,
    })
    this.#tour = new Tour({
      cluster: new TourCluster(this.#nodes, folder, this.#load),
      unavailable:
        tourObstacle(config) ?? (drive.scenario.name === 'built-in' ? undefined : OWN_CATALOG),
      isAutomatic: config.tour,
      onChange: () => this.#event && this.#publish({ ...this.#event, tour: this.#tour.view() }),
      onNotice: (text) => this.#notice(text),
    })
    this.#page = new HttpPage(this.#load, () => this.#nodes.cluster?.url, this.#tour)
  }

  async run(): Promise<boolean> {
    const { config, display, drive, stop } = this.#settings
    const { pagePort, pagePortFlag, rate, speed } = config
    const page = this.#page
    await page.listen(pagePort, pagePort + (pagePortFlag ? 0 : 100), pagePortFlag ?? '--port')
    try {
      const isTokenGiven = config.adminToken !== undefined
      const signIn = `${page.url}#token=${this.#adminToken}`
      const access = isTokenGiven
        ? `Admin API: ${page.url}v1/admin/openapi.json`
        : `Admin token: ${this.#adminToken} (sign in at ${signIn})`
      const auction = `Watch an auction: ${page.url}auction`
      const links = [isTokenGiven ? access : `Sign in: ${signIn}`, auction]
      display.prepared(drive, page.url, `${auction}\n${access}`, links)
      if (pagePort !== 0 && page.port !== pagePort)
        this.#notice(`port ${pagePort} is in use, so the page is at ${page.url}`)
      this.#show('starting')
      await this.#nodes.start(this.#withLandingPages(drive.scenario), this.#origin, stop)
      // An earlier run on this data folder may have been killed during its tour.
      if (!stop.aborted) await this.#tour.undoFaults()
      const index = new IndexWatch()
      await this.#until('starting', 30_000, ({ nodes }) =>
        index.isFilled(
          nodes.map((node) => node.indexEntries),
          performance.now(),
        ),
      )
      const kills = stop.aborted ? 0 : await this.#drive()
      await this.#tour.stop()
      const hasFailed = config.tour && !this.#tour.hasPassed
      await this.#load.stop()
      // Unless interrupted, wait a second, so that the last ads are charged.
      await this.#until('ending', 1_000, () => false)
      await this.#until('ending', 60_000, ({ replicasAgree }) => replicasAgree || hasFailed)
      const summary = this.#show('over')
      await this.#nodes.stop()
      display.finished({
        ...finalReport(summary, {
          scenario: drive.scenario.name,
          elapsedMs: this.#elapsedMs(),
          rate,
          speed,
          kills,
          rows: drive.rows,
        }),
        ...(config.tour && { tour: { passed: !hasFailed, steps: this.#tour.view().steps } }),
      })
      return !hasFailed
    } finally {
      await Promise.all([this.#load.stop(), this.#nodes.stop()])
      page.close()
    }
  }

  /** Sends simulated traffic until the run ends. Returns how many times a node was killed. */
  async #drive(): Promise<number> {
    const { config, drive } = this.#settings
    this.#notice(
      `all nodes are up after ${((Date.now() - this.#origin.realStartMs) / 1_000).toFixed(1)} s`,
    )
    if (config.rate > COLD_RATE_MAX) await this.#warmUp()
    this.#loadStartedAt = performance.now()
    this.#overall.observe(this.#observation())
    const plan = new KillPlan(new SeededRandom(config.seed + 1), this.#loadStartedAt)
    let day = Math.floor(drive.traffic.startMs / DAY_MS)
    this.#load.start()
    this.#tour.open()
    await this.#until('running', config.forMs ?? Infinity, ({ nodes, nodesUp, scenarioNowMs }) => {
      const victim =
        config.kill &&
        plan.next(
          nodes.map(({ name }) => name),
          nodesUp === nodes.length,
          performance.now(),
        )
      // Ignore a failed kill or restart, which is expected when the run ends meanwhile.
      if (victim) this.#nodes.killAndRestart(victim).catch(() => {})
      if (config.replayFolder !== undefined && Math.floor(scenarioNowMs / DAY_MS) !== day) {
        day = Math.floor(scenarioNowMs / DAY_MS)
        this.#nodes
          .load(this.#withLandingPages(drive.scenarioOn(scenarioNowMs)))
          .catch((error: Error) =>
            this.#notice(`the bids of the new day were not loaded: ${error.message}`),
          )
      }
      return this.#tour.hasEnded
    })
    this.#loadEndedAt = performance.now()
    return plan.kills
  }

  /** Ramps up the load, because the nodes cannot keep up with a high request rate until their code is JIT-compiled. */
  async #warmUp(): Promise<void> {
    const { config, drive } = this.#settings
    const startedAt = performance.now()
    const volumeAt = (): number => Math.min(1, (2 * (performance.now() - startedAt)) / WARM_UP_MS)
    const load = new HttpLoad({
      ...drive,
      traffic: { ...drive.traffic, volumeAt },
      random: new SeededRandom(config.seed + 2),
      rate: config.rate,
      scenarioNow: () => this.#scenarioNow(),
      targets: () => this.#nodes.urls,
    })
    load.start()
    await this.#until('starting', WARM_UP_MS, () => false)
    await load.stop()
    await this.#nodes.poll()
    const { requests, httpMs } = new Summaries().observe({
      ...this.#observation(),
      load: load.tally.figures(),
    })
    this.#notice(
      `warm-up: ${requests} page views at p99 ${httpMs.p99} ms, charged but not in the other figures`,
    )
  }

  async #until(
    phase: RunPhase,
    withinMs: number,
    isDone: (summary: Summary) => boolean,
  ): Promise<void> {
    const deadline = performance.now() + withinMs
    while (!this.#settings.stop.aborted && performance.now() < deadline) {
      await this.#nodes.poll()
      if (isDone(this.#show(phase))) return
      await sleep(Math.max(0, Math.min(500, deadline - performance.now() + 1)))
    }
  }

  /** Adds the simulator's landing pages, except to a user's catalog, which keeps its own URLs. */
  #withLandingPages(scenario: CatalogData): CatalogData {
    return scenario.name === 'catalog' ? scenario : withLandingPages(scenario, this.#page.url)
  }

  #scenarioNow(): number {
    return new ScenarioClock(this.#origin).at(Date.now())
  }

  #observation(nowMs: number = performance.now()): Observation {
    return {
      nowMs,
      scenarioNowMs: this.#scenarioNow(),
      nodes: this.#nodes.observed,
      load: this.#load.tally.figures(),
    }
  }

  #show(phase: RunPhase): Summary {
    const { config, drive } = this.#settings
    this.#time.keep(this.#scenarioNow())
    const summary =
      phase === 'over'
        ? this.#overall.observe(this.#observation(this.#loadEndedAt))
        : this.#recent.observe(this.#observation())
    const recent = this.#elapsedMs() < COLD_TIMES_MS ? 'warming up' : 'last 10 s'
    this.#publish({
      title: `${drive.scenario.name}, ${config.nodes} nodes`,
      source: drive.scenario.source,
      summary,
      texts: { actors: actorRows(summary), index: INDEX_LINES, replicas: replicaText(summary) },
      tour: this.#tour.view(),
      ...(this.#loadStartedAt !== undefined && { elapsedMs: this.#elapsedMs() }),
      speed: config.speed,
      notices: this.#notices,
      phase,
      timesOf: phase === 'over' ? 'whole run' : recent,
    })
    return summary
  }

  #publish(event: PageEvent): void {
    this.#event = event
    this.#page.show(event)
    this.#settings.display.summary(event)
  }

  #notice(text: string): void {
    const at = durationText(this.#elapsedMs())
    this.#notices = [...this.#notices.slice(-4), `${at}  ${text}`]
    this.#settings.display.notice(text, at)
  }

  #elapsedMs(): number {
    const end = this.#loadEndedAt ?? performance.now()
    return Math.min(this.#settings.config.forMs ?? Infinity, end - (this.#loadStartedAt ?? end))
  }
}

const OWN_CATALOG =
  'the tour pauses a campaign, so it does not run on the catalog that the folder of --data holds; choose another folder'
const COLD_RATE_MAX = 300
const WARM_UP_MS = 6_000
/**
 * How long the displayed latencies are labeled "warming up": 10 s of JIT compilation plus the 10 s measurement window.
 */
const COLD_TIMES_MS = 20_000
