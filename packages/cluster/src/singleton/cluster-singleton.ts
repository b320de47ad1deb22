import type { ActorRef, ActorSystem, Behavior, Extension } from '@troupe/actor'
import { addShutdownStep, captureTrace, checkName, checkKnownOptions } from '@troupe/actor/spi'
import { NodeStart } from '../node-start.ts'
import { Cluster } from '../cluster.ts'
import { differingOptions } from '../differing-options.ts'
import { clusterError, ClusterError } from '../errors.ts'
import type { Lease } from '../lease.ts'
import { sameNode, type UniqueAddress } from '../node-address.ts'
import { DeadRef } from '../remote/remote-ref.ts'
import {
  backlogProtocol,
  proxyPath,
  searchProtocol,
  type SingletonMessage,
  singletonProtocol,
} from './messages.ts'
import { SingletonLocation } from './singleton-location.ts'
import { type ManagerCommand, singletonManagerActor } from './singleton-manager-actor.ts'
import { LocationEnvelope, startProxy, FlushRequest } from './singleton-proxy-actor.ts'

/** Options of {@link ClusterSingleton.init}. */
export interface SingletonOptions<M> {
  /** The singleton's cluster-wide name. Must be a valid actor name (INVALID_NAME). */
  readonly name: string
  /**
   * Creates an instance's behavior. `epoch` is higher than that of every earlier instance. Pass it to external systems
   * as a fencing token: if they reject older epochs, a replaced instance that is still running does no harm.
   */
  readonly behavior: (turn: { readonly epoch: number }) => Behavior<M>
  /** The role that a member needs to host the singleton. Any node can send to it. Default: no role is needed. */
  readonly role?: string
  /**
   * The message on which the instance must stop itself at a handover. Default: it is stopped once its mailbox is
   * drained.
   */
  readonly stopMessage?: M
  /**
   * How long the instance has for its mailbox and `stopMessage` before it is stopped by force, in milliseconds. Default
   * 10 s. Without a `stopMessage`, it waits up to half of that for its children's work, `pipeToSelf` and `context.ask`.
   */
  readonly stopTimeoutMs?: number
  /**
   * Returns this singleton's own lease, such as a database row, for the local node `owner`. An instance runs only while
   * its node holds the lease, which prevents a second instance even if nodes disagree on membership. Default: none.
   */
  readonly lease?: (owner: UniqueAddress) => Lease
  /**
   * How many messages each node buffers while no instance is available. Beyond that, the oldest become dead letters
   * (SingletonBufferFull). 0 to 1,000,000; default 50,000, or 1,000 once the singleton has been unavailable for 30 s
   * and no member is leaving.
   */
  readonly bufferSize?: number
  /**
   * Whether the singleton comes from `actor()`, and so runs on the oldest member whose release defines it. @internal
   */
  readonly isAppActor?: boolean
  /**
   * With false, this node declines to run an app's singleton. Unlike `role`, nodes need not agree on it, so a deploy
   * that changes it cannot start a second instance. @internal
   */
  readonly mayHost?: boolean
}

/**
 * Runs actors that have one instance in the whole cluster, on the oldest member. Every node that may host a singleton,
 * or sends to it, calls `init` with the same options. One per system.
 */
export class ClusterSingleton {
  readonly #cluster: Cluster
  readonly #singletons = new Map<string, Started>()
  /** The singletons that this node has promised its peers never to host. */
  readonly #declinedNames = new Set<string>()
  #exitTimeoutMs = 0

  private constructor(cluster: Cluster) {
    this.#cluster = cluster
    cluster.remoting.register(searchProtocol, (from, name) => {
      const known = this.#singletons.get(name)
      if (known?.manager !== undefined) this.#dispatch(from, { name, message: { type: 'WhereIs' } })
      else if (known !== undefined || NodeStart.get(cluster.system).appSetup === 'Ended')
        this.#declineToHost(from, name)
    })
  }

  /** Returns the system's `ClusterSingleton`. Throws CLUSTER_NOT_STARTED before `Cluster.start`. */
  static get(system: ActorSystem): ClusterSingleton {
    return system.extension(singletonExtension)
  }

  /** Creates the system extension. Applications use {@link ClusterSingleton.get}. */
  static create(system: ActorSystem): ClusterSingleton {
    return new ClusterSingleton(Cluster.get(system))
  }

  /**
   * The last known host of each singleton initialized on this node, by name. Undefined if it is not running or not
   * located yet.
   */
  get locations(): ReadonlyMap<string, UniqueAddress | undefined> {
    const locations = new Map<string, UniqueAddress | undefined>()
    for (const [name, { location }] of this.#singletons)
      locations.set(name, location.instance?.node)
    return locations
  }

  /**
   * Registers a singleton on this node, which may then host it if it has the role. Returns a ref that stays valid when
   * the instance moves. A second call for the name returns the same ref, or throws SINGLETON_STARTED_OTHERWISE if the
   * options differ.
   */
  init<M>(options: SingletonOptions<M>): ActorRef<M> {
    checkKnownOptions(options, OPTIONS, ClusterError)
    const known = this.#singletons.get(options.name)
    if (known !== undefined) {
      checkSameOptions(options.name, known.options, options)
      return known.proxy as ActorRef<M>
    }
    const { name, role, behavior, stopMessage, isAppActor = false } = options
    const { stopTimeoutMs = DEFAULTS.stopTimeoutMs, bufferSize = DEFAULTS.bufferSize } = options
    checkName(name)
    checkRange('bufferSize', bufferSize, BUFFER_MAX)
    checkRange('stopTimeoutMs', stopTimeoutMs, STOP_TIMEOUT_MAX)
    const cluster = this.#cluster
    const { system } = cluster
    // Register only at the first `init`, so that merely reading `locations` does not make this node decline handovers.
    if (this.#singletons.size === 0) {
      cluster.remoting.register(singletonProtocol, (from, message) => this.#dispatch(from, message))
      cluster.remoting.register(backlogProtocol, (from, { name, message }) => {
        const { manager, proxy } = this.#singletons.get(name) ?? {}
        if (message.type === 'Relayed')
          return (proxy ?? new DeadRef(system, proxyPath(name))).tell(message.value as never)
        const isMoved = manager !== undefined && message.type === 'Backlog'
        const carried = isMoved ? captureTrace(system, manager, message.value) : undefined
        manager?.tell({ type: 'FromBacklog', from, message, carried })
      })
    }
    const location = new SingletonLocation(role)
    const send = (to: UniqueAddress, message: SingletonMessage['message']): void => {
      this.#send(to, { name, message })
      if (!isAppActor || message.type !== 'WhereIs') return
      for (const { node } of cluster.state.members)
        if (!sameNode(node, cluster.self)) cluster.remoting.post(node, searchProtocol, name)
    }
    const outageBufferSize = options.bufferSize ?? OUTAGE_BUFFER_SIZE
    const proxy = startProxy<M>(cluster, {
      name,
      role,
      location,
      bufferSize,
      outageBufferSize,
      send,
    })
    const isRunner = role === undefined || cluster.settings.roles.includes(role)
    const manager =
      isRunner && options.mayHost !== false && !this.#declinedNames.has(name)
        ? system.systemActorOf(
            singletonManagerActor<M>(cluster, {
              name,
              behavior,
              role,
              lease: options.lease?.(cluster.self),
              instanceName: isAppActor ? 'actor' : 'instance',
              stopMessage,
              stopTimeoutMs,
              send,
            }),
            `singleton-${name}`,
          )
        : undefined
    this.#singletons.set(name, {
      options,
      proxy: proxy as ActorRef<LocationEnvelope>,
      manager,
      location,
    })
    if (manager !== undefined)
      NodeStart.get(system).startWhenAppReady(manager, () =>
        this.#handOverAtExit(name, manager, stopTimeoutMs),
      )
    this.#flushAtExit(name, proxy as ActorRef<FlushRequest>)
    return proxy as ActorRef<M>
  }

  /** Flushes the proxy's buffer at shutdown, after the app's actors, which can send until they stop. */
  #flushAtExit(name: string, proxy: ActorRef<FlushRequest>): void {
    const task = `send the buffer of singleton ${name}`
    addShutdownStep(
      this.#cluster.system.coordinatedShutdown,
      'cluster-exiting',
      2,
      task,
      async () => {
        // A timeout is ignored, because the proxy logs its unsent messages when it stops.
        await proxy
          .ask<'Flushed'>((to) => new FlushRequest(to), { timeoutMs: HAND_OVER_MS })
          .catch(() => {})
      },
    )
  }

  #handOverAtExit(name: string, manager: ActorRef<ManagerCommand>, stopTimeoutMs: number): void {
    const { coordinatedShutdown, log } = this.#cluster.system
    const timeoutMs = stopTimeoutMs + HAND_OVER_MS
    this.#exitTimeoutMs = Math.max(this.#exitTimeoutMs, timeoutMs + 1_000)
    coordinatedShutdown.phaseTimeout('cluster-exiting', this.#exitTimeoutMs)
    coordinatedShutdown.addTask('cluster-exiting', `hand over singleton ${name}`, async () => {
      try {
        await manager.ask<'HandedOver'>((replyTo) => ({ type: 'WhenHandedOver', replyTo }), {
          timeoutMs,
        })
      } catch {
        log.warn(
          { singleton: name },
          'singleton handover timed out; this node leaves anyway, once its resources have closed, and the singleton then restarts on another node',
        )
      }
    })
  }

  #send(to: UniqueAddress, message: SingletonMessage): void {
    if (sameNode(to, this.#cluster.self)) this.#dispatch(to, message)
    else this.#cluster.remoting.post(to, singletonProtocol, message)
  }

  #dispatch(from: UniqueAddress, { name, message }: SingletonMessage): void {
    const known = this.#singletons.get(name)
    if (message.type === 'InstanceAt' || message.type === 'InstanceGone') {
      known?.proxy.tell(new LocationEnvelope(from, message))
    }
    if (message.type === 'HandOverDone') known?.location.onDeclined(from)
    if (known?.manager !== undefined) {
      known.manager.tell({ type: 'FromManager', from, message })
    } else if (message.type === 'HandOverToMe') this.#declineToHost(from, name)
    // Decline early, because a leaving host waits for the next oldest member unless it has declined.
    else if (known?.options.mayHost === false && FROM_HOST.includes(message.type))
      this.#declineToHost(from, name)
  }

  /** Promises that the singleton never runs on this node. */
  #declineToHost(to: UniqueAddress, name: string): void {
    this.#declinedNames.add(name)
    this.#send(to, { name, message: { type: 'HandOverDone', epoch: 0 } })
  }
}

interface Started {
  readonly options: Pick<SingletonOptions<never>, 'mayHost'>
  readonly proxy: ActorRef<LocationEnvelope>
  /** Undefined on a node that cannot host the singleton. */
  readonly manager: ActorRef<ManagerCommand> | undefined
  readonly location: SingletonLocation
}

function checkSameOptions(name: string, first: object, second: object): void {
  const others = differingOptions({ ...DEFAULTS, ...first }, { ...DEFAULTS, ...second }, OPTIONS)
  if (others.length === 0) return
  throw clusterError(
    'SINGLETON_STARTED_OTHERWISE',
    `the singleton ${name} was started on this node with other options (${others.join(', ')}); ` +
      'give it the same ones, or another name',
  )
}

function checkRange(name: string, value: number, max: number): void {
  if (Number.isSafeInteger(value) && value >= 0 && value <= max) return
  throw clusterError(
    'INVALID_SETTING',
    `${name} must be a whole number from 0 to ${max}, got ${value}`,
  )
}

const singletonExtension: Extension<ClusterSingleton> = {
  name: 'cluster-singleton',
  create: (system) => ClusterSingleton.create(system),
}

const FROM_HOST: readonly string[] = ['InstanceAt', 'TakeOverFromMe']
const BUFFER_MAX = 1_000_000
/** The default of `bufferSize` in a long outage. */
const OUTAGE_BUFFER_SIZE = 1_000
const STOP_TIMEOUT_MAX = 3_600_000
/** The time allowed for a handover after the instance stops, enough for a few retries. */
const HAND_OVER_MS = 5_000

const DEFAULTS = { stopTimeoutMs: 10_000, bufferSize: 50_000 }

const OPTIONS: Readonly<Record<keyof SingletonOptions<never>, true>> = {
  name: true,
  behavior: true,
  role: true,
  stopMessage: true,
  stopTimeoutMs: true,
  lease: true,
  bufferSize: true,
  isAppActor: true,
  mayHost: true,
}
