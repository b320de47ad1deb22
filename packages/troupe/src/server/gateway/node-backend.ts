import type { ServerResponse } from 'node:http'
import { NODE_FULL } from '../../entity/budget.ts'
import { refusalText, TroupeError } from '../../errors.ts'
import { awaitedTypesProblem } from '../../node/awaited-types.ts'
import { Monitor } from '../../node/monitor.ts'
import type { RunningNode } from '../../node/running-node.ts'
import { awaitedBy } from '../../node/start-wait.ts'
import { refuse } from '../http-listen.ts'
import { type Backend, RETRY_AFTER } from './http-replies.ts'
import { metricsOf } from './metrics-page.ts'

export interface Served {
  readonly node: RunningNode
  readonly monitor?: Monitor
  metrics(): Promise<string>
}

export function servedOf(node: RunningNode): Required<Served> {
  const served = byNode.get(node) ?? { node, monitor: new Monitor(node), metrics: metricsOf(node) }
  byNode.set(node, served)
  return served
}

/** During startup, `current` returns undefined, but `starting` may already return the node. */
export function backendOf(
  current: () => Served | undefined,
  starting: () => RunningNode | undefined = () => current()?.node,
): Backend {
  const started = (): Served => {
    const served = current()
    if (served === undefined) throw new TroupeError('NODE_STOPPED', STARTING)
    return served
  }
  const admitted = (): RunningNode => {
    const { node } = started()
    node.budget.admit()
    return node
  }
  return {
    hasFailed: () => current()?.node.system.coordinatedShutdown.isFailure ?? false,
    isReady() {
      const node = current()?.node
      if (node?.isReady !== true) return false
      const { app, cluster } = node
      return app.settings?.readyWhenCutOff !== false || !(cluster.isCutOff && cluster.isFenced)
    },
    isCutOff: () => current()?.node.cluster.isCutOff ?? false,
    missingRoles: () => starting()?.missingRoles.all ?? [],
    whyNotReady() {
      const node = starting()
      if (node === undefined) return 'waiting for the store, and for the nodes that use it'
      const isStarting = !current() && node.system.coordinatedShutdown.reason === undefined
      const awaited = isStarting ? awaitedBy(node)?.what : undefined
      return awaitedTypesProblem(node) ?? (awaited && `waiting for ${awaited}`)
    },
    now: () => current()?.node.timers.now() ?? Date.now(),
    call: (call) => started().node.callEncoded(call),
    refusalOf: (call, timeoutMs) => started().node.refusalOf(call, timeoutMs),
    count: (bytes) => void (started().node.budget.waiting.bytes += bytes),
    ids: (...args) => admitted().ids(...args),
    inspect: (...args) => started().node.inspect(...args),
    page: (request) => admitted().page(request),
    repair: (request) => started().node.repair(request),
    gather: async (query) => (await started().monitor?.gather(query)) ?? [],
    metrics: () => started().metrics(),
    logError: (fields, phrase) => current()?.node.system.log.error(fields, phrase),
  }
}

export function shedsRequest({ budget }: RunningNode, response: ServerResponse): boolean {
  if (!budget.refuses(false)) return false
  budget.shed.budget++
  response.setHeader('retry-after', RETRY_AFTER)
  refuse(response, 429, 'OVERLOADED', refusalText(NODE_FULL))
  return true
}

const byNode = new WeakMap<RunningNode, Required<Served>>()
export const STARTING = 'the node is starting; retry in a moment'
