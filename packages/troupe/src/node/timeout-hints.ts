import type { SystemCore } from '@troupe/actor/spi'
import type { Cluster } from '@troupe/cluster'
import type { MissingRoles } from './missing-roles.ts'

/** Adds the likely cause, if known, to the timeout error of an ask to a sharded actor or singleton. */
export function explainTimeouts(cluster: Cluster, missingRoles: MissingRoles): void {
  const system = cluster.system as SystemCore
  system.timeoutHint = (path) => {
    const name = TARGET.exec(path)?.[1]
    if (name === undefined) return undefined
    const hasLapsed =
      cluster.settings.arbiter !== undefined && cluster.isFenced && !cluster.isShutDown
    return missingRoles.problemOf(name) ?? (hasLapsed ? NO_LEASE : undefined)
  }
}

const TARGET = /^(?:entity:\/\/|\/system\/singleton-proxy-)([^/]+)/
const NO_LEASE = "this node's lease has expired, so check the store and the node's log"
