import { type Figure, MetricSources } from '@troupe/actor/spi'
import type { Cluster } from '@troupe/cluster'
import { type App, rolesOf } from '../api/app.ts'
import type { Timers } from '../timers.ts'

export class MissingRoles {
  readonly #cluster: Cluster
  /** The entity types and actors that need each role. Roles that this node has are omitted. */
  readonly #needs: ReadonlyMap<string, readonly string[]>

  constructor(app: App, cluster: Cluster, timers: Timers) {
    this.#cluster = cluster
    const { system, settings } = cluster
    this.#needs = new Map([...rolesOf(app)].filter(([role]) => !settings.roles.includes(role)))
    MetricSources.get(system).add({ counts: () => this.all, figures: FIGURES })
    if (this.#needs.size === 0) return
    void this.#logChanges(timers)
  }

  /** The missing roles; empty until this node has joined the cluster. */
  get all(): readonly string[] {
    if (this.#needs.size === 0 || this.#cluster.selfMember === undefined) return []
    const members = this.#cluster.state.members.filter(({ status }) => status !== 'Down')
    return [...this.#needs.keys()].filter((role) =>
      members.every(({ roles }) => !roles.includes(role)),
    )
  }

  /** Describes a missing role that the entity type or actor `name` needs, or any missing role if `name` is omitted. */
  problemOf(name?: string): string | undefined {
    const role = this.all.find(
      (each) => name === undefined || this.#needs.get(each)?.includes(name),
    )
    return role && `no member has the role ${role}; give it to a node`
  }

  /**
   * Logs a role only if it is missing in two consecutive checks, because a node with that role may still be starting.
   */
  async #logChanges(timers: Timers): Promise<void> {
    const { log, coordinatedShutdown } = this.#cluster.system
    const reported = new Set<string>()
    for (let before = this.all; ;) {
      await timers.idle(LOOK_MS)
      if (timers.isStopped || coordinatedShutdown.reason !== undefined) return
      const missing = this.all
      for (const [role, needs] of this.#needs) {
        if (!missing.includes(role)) {
          if (reported.delete(role)) log.info({ role }, 'a member has the missing role now')
        } else if (before.includes(role) && !reported.has(role)) {
          reported.add(role)
          log.warn(
            { role, needs },
            'no member has a role that the app needs; the listed entity types and actors cannot run, and their calls wait. Give a node the role (troupe start --roles, troupe dev --role), or check the spelling',
          )
        }
      }
      before = missing
    }
  }
}

const FIGURES: readonly Figure<readonly string[]>[] = [
  ['app_missing_roles', 'Roles that the app needs and no member has.', (roles) => roles.length],
]

const LOOK_MS = 2_500
