import type { ActorSystem, Random } from '@troupe/actor'
import type { ClusterSettings } from '@troupe/cluster'
import { type MessageLog, warnOfEmptyCheck } from '@troupe/testkit/spi'
import { type App, localRoles } from '../api/app.ts'
import { rolesHeld } from '../api/roles.ts'
import { portableCluster } from '../api/settings.ts'
import { TroupeError } from '../errors.ts'
import { awaitedTypesProblem } from '../node/awaited-types.ts'
import { LINK_SETTINGS, type NodeOptions, type RunningNode } from '../node/running-node.ts'
import type { TestRecord } from './test-record.ts'
import type { TestStore } from './test-store.ts'
import type { TestAppOptions } from './types.ts'

/** A test cluster, on virtual or real time. */
export interface Backend {
  readonly machines: readonly Machine[]
  readonly store: TestStore
  readonly record: TestRecord
  readonly messages: MessageLog
  readonly hasArbiter: boolean
  readonly isVirtual?: true
  /** Under `exploreApp`, the actor system for the test's probes and asks. It survives node crashes. */
  readonly outside?: ActorSystem
  now(): number
  readonly deviceRandom: Random
  /** Starts a timer outside any node, without advancing time. */
  after(ms: number, happen: () => void): void
  sleep(ms: number): Promise<void>
  /** Like `sleep`, but fast for long durations. */
  skip(ms: number): Promise<void>
  /**
   * Advances time by at most about `ms`. May stop early once `isDone` returns true. May skip the first `idleMs`,
   * because no work is due during that time.
   */
  wait(ms: number, idleMs: number, isDone: () => boolean): Promise<void>
  /** How long `settled` waits for work that makes no progress. */
  readonly stallMsMax: number
  /** Returns advice to add to a timeout error, if virtual time may have run ahead of real I/O. */
  timeoutHint(): string | undefined
  run<T>(promise: Promise<T>): Promise<T>
  partition(groups: readonly (readonly string[])[]): void
  /** Replaces all network delays. The link between two nodes gets the larger of their delays. */
  delay(msByNode: ReadonlyMap<string, number>): void
  heal(): void
  /** Returns the roles that a node has when it runs `release`. */
  rolesOf(name: string, release: Release): readonly string[]
  stop(): Promise<void>
}

export interface Release extends Pick<NodeOptions, 'code' | 'deps' | 'mismatchLog'> {
  readonly app: App
  /**
   * Whether this or an earlier release sets `cluster.roles`. If none does, a node without configured roles gets all the
   * app's roles.
   */
  readonly followsRoles?: boolean
}

export function clusterSettingsOf(
  name: string,
  release: Release | undefined,
  { cluster, roles }: TestAppOptions,
): Partial<ClusterSettings> {
  const settings = { ...LINK_SETTINGS, ...portableCluster(release?.app.settings), ...cluster }
  if (release === undefined) return settings
  const given = rolesHeld(roles, name) ?? (release.followsRoles ? [] : undefined)
  return { ...settings, roles: localRoles(release.app, settings.roles, given) }
}

/** A test node, across its restarts. */
export interface Machine {
  readonly name: string
  /** What the node runs. It stays the same when the node restarts. */
  readonly release: Release
  /** The running node; undefined while down or starting. */
  readonly node: RunningNode | undefined
  /** Awaits `promise`, but rejects if the node goes down first. */
  whileRunning<T>(promise: Promise<T>): Promise<T>
  start(): Promise<void>
  crash(): void
  leave(): Promise<void>
  /** Stops the node as SIGTERM does, and starts it with `release`. If that fails, the node stays down. */
  replace(release: Release): Promise<void>
}

export function machineNamed({ machines }: Backend, node: string | Pick<Machine, 'name'>): Machine {
  const name = typeof node === 'string' ? node : node?.name
  const machine = machines.find((each) => each.name === name)
  if (machine !== undefined) return machine
  const all = machines.map((each) => each.name).join(', ')
  throw new TroupeError('INVALID_SETTING', `there is no node ${name}; the nodes are ${all}`)
}

export function namesOf(
  backend: Backend,
  nodes: readonly (string | Pick<Machine, 'name'>)[],
  method: string,
): string[] {
  if (!Array.isArray(nodes as unknown))
    throw new TroupeError('INVALID_SETTING', `${method} takes an array of nodes, such as ['a']`)
  if (nodes.length === 0)
    warnOfEmptyCheck(
      `${method} got no node, so it has no effect; pass nodes such as ['a']`,
      backend.messages,
    )
  return nodes.map((node) => machineNamed(backend, node).name)
}

/** Runs the cluster until the condition holds. Resolves with false after `timeoutMs`. */
export function waitFor(
  backend: Backend,
  condition: () => boolean | Promise<boolean>,
  timeoutMs: number,
): Promise<boolean> {
  const poll = async (): Promise<boolean> => {
    for (let waited = 0; !(await condition());) {
      if (waited >= timeoutMs) return false
      const pauseMs = Math.max(10, waited / 20)
      await backend.sleep(pauseMs)
      waited += pauseMs
    }
    return true
  }
  return backend.run(Promise.resolve().then(poll))
}

export function nodeStopped({ name }: Machine): TroupeError {
  return new TroupeError('NODE_STOPPED', `node ${name} is down; restart it, or use another node`)
}

export function adviceFor(late: readonly Machine[]): string {
  const [awaited] = late.flatMap(({ node }) => (node && awaitedTypesProblem(node)) ?? [])
  if (awaited !== undefined) return `${awaited}. The option nodes of t.deploy sets the order`
  const [problem] = late.flatMap(({ node }) => node?.missingRoles.problemOf() ?? [])
  return problem === undefined
    ? 'heal the network and the store, or pass a logger to see the cause'
    : `${problem} with the option roles`
}
