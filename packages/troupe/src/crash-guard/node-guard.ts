import type { ActorSystem, Logger } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import { runOutsideAsyncContext } from '@troupe/actor/spi'
import type { Cluster } from '@troupe/cluster'
import { type App, definitionsOf } from '../api/app.ts'
import type { Records } from '../store/coordination/records.ts'
import { isPostgres } from '../store/store-setting.ts'
import { Timers } from '../timers.ts'
import { fieldsOf, labelOf } from './attribution.ts'
import { CulpritList, keyOf, sharedReads } from './culprit-list.ts'
import { blamesFor } from './culprits.ts'
import { type Blame, type CrashGuard, type Execution, NO_GUARD } from './guard.ts'
import { OpenIncidents } from './open-incidents.ts'
import type { GuardedNode, Incident } from './watchdog-thread.ts'
import { BLOCKED, Watchdog, type Watched } from './watchdog.ts'

export interface GuardOptions {
  readonly name: string
  /** Undefined before the join. */
  readonly cluster?: Pick<Cluster, 'isFenced'> | undefined
  /** The `store` option of `start`. */
  readonly store: string | object
  /** The coordination records. Undefined for a custom store, which disables the guard. */
  readonly records: Records | undefined
}

export function startGuard(
  app: App,
  system: ActorSystem,
  { name, cluster, store, records }: GuardOptions,
): CrashGuard {
  if (typeof store !== 'string' || records === undefined) return NO_GUARD
  if (definitionsOf(app).size === 0) return NO_GUARD
  const settings = { name, uid: system.uid, store: isPostgres(store) ? store : records.place }
  let watchdog: Watchdog
  try {
    watchdog = Watchdog.get()
  } catch (error) {
    warnUnguarded(system.log, error)
    return NO_GUARD
  }
  return new NodeGuard(system, cluster, settings, new CulpritList(records), watchdog)
}

/**
 * Logs the incidents in which code blocked or crashed this node, and removes them from the stored list if the node
 * survives. Also looks up other nodes' incidents.
 */
class NodeGuard implements CrashGuard, Watched {
  readonly settings: GuardedNode
  readonly #system: ActorSystem
  readonly #cluster: GuardOptions['cluster']
  readonly #list: CulpritList
  readonly #watchdog: Watchdog
  readonly #timers: Timers
  readonly #number: number
  readonly #open = new OpenIncidents()
  readonly #blames = sharedReads(async () =>
    blamesFor(
      await this.#timers.within(STORE_TIMEOUT_MS, this.#list.read()),
      this.settings.uid,
      this.#timers.now(),
    ),
  )
  #isWithdrawing = false
  #hasReportedInspector = false

  constructor(
    system: ActorSystem,
    cluster: GuardOptions['cluster'],
    settings: GuardedNode,
    list: CulpritList,
    watchdog: Watchdog,
  ) {
    this.settings = settings
    this.#system = system
    this.#cluster = cluster
    this.#list = list
    this.#watchdog = watchdog
    this.#timers = new Timers(system)
    this.#number = watchdog.add(this)
    void system.whenTerminated.then(() => watchdog.remove(this.#number))
  }

  run<T>(execution: Execution, code: () => T): T {
    if (this.#timers.isStopped) return code()
    return this.#watchdog.attribution.run(this.#number, execution, code)
  }

  blame(execution: Execution): Promise<Blame | undefined> {
    return runOutsideAsyncContext(this.#blames).then((blames) =>
      blames.size === 0 ? undefined : blames.get(keyOf(labelOf(execution))),
    )
  }

  noticed(incident: Incident): boolean {
    if (!this.#open.admit(incident)) return false
    const fields = { ...fieldsOf(incident.label), reason: incident.reason }
    const { log } = this.#system
    if (incident.cause === 'Blocked') log.error(fields, BLOCKED)
    else if (incident.cause === 'Exited') log.error(fields, 'method or reminder ended the process')
    else log.error(fields, 'method or reminder caused an uncaught error; handle it in the callback')
    return true
  }

  written(incident: Incident, at: number, failure: string | undefined): void {
    this.#open.written(incident, at, this.#timers.elapsed())
    if (failure === undefined) return
    this.#system.log.warn(
      { ...fieldsOf(incident.label), reason: failure },
      'crash guard could not record a method or reminder; it may be retried on another node',
    )
  }

  heartbeat(): void {
    if (this.#isWithdrawing || this.#open.isEmpty) return
    const survived = this.#open.survived(this.#timers.elapsed(), {
      isFenced: this.#cluster?.isFenced === true,
      isStopping: this.#system.coordinatedShutdown.reason !== undefined,
    })
    if (survived === undefined) return
    this.#isWithdrawing = true
    const { label, at } = survived
    void this.#timers
      .within(STORE_TIMEOUT_MS, this.#list.withdraw({ key: keyOf(label), at }))
      .then(() => this.#open.withdrawn(survived))
      // Ignore failures: the next heartbeat retries, and store outages are reported elsewhere.
      .catch(() => {})
      .finally(() => (this.#isWithdrawing = false))
  }

  inspected(): void {
    if (this.#hasReportedInspector) return
    this.#hasReportedInspector = true
    this.#system.log.warn(
      {},
      'crash guard cannot notice a blocked event loop while the inspector is open. Unless you are debugging, remove --inspect, or the option of the monitoring agent that opens it',
    )
  }

  failed(error: unknown): void {
    warnUnguarded(this.#system.log, error)
  }
}

function warnUnguarded(log: Logger, error: unknown): void {
  log.warn(
    { reason: reasonOf(error) },
    'crash guard is not running; a method that ends this node may be retried on another',
  )
}

const STORE_TIMEOUT_MS = 5_000
