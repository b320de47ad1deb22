import type { ActorRef, ActorSystem, Behavior, Extension } from '@troupe/actor'
import { addShutdownStep, captureCarried, checkName, checkNames } from '@troupe/actor/spi'
import { appSetups } from '../app-setups.ts'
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
import { ProxyNews, startProxy, WhenFlushed } from './singleton-proxy-actor.ts'

/** What runs once in the cluster, and how. */
export interface SingletonOptions<M> {
  /** What the nodes know it by; fit for the name of an actor (INVALID_NAME). */
  readonly name: string
  /**
   * What it does. `epoch`: a number that is higher for each instance than for all before it. Hand it on to
   * whatever stores or does something for the singleton, which refuses what comes with a lower one
   * than it has seen: then even an instance that does not know yet that it was replaced does no harm.
   */
  readonly behavior: (turn: { readonly epoch: number }) => Behavior<M>
  /** Members with it run the singleton; others just talk to it. Default: every member. */
  readonly role?: string
  /** What the instance is told when it has to stop; it stops itself then. Default: it stops after its mailbox. */
  readonly stopMessage?: M
  /**
   * How long it has for its mailbox and `stopMessage` before it is stopped by force, in milliseconds. Default 10 s.
   * Without a `stopMessage`, it waits up to half of that for its children's work, `pipeToSelf` and `context.ask`.
   */
  readonly stopTimeoutMs?: number
  /**
   * A lease that only one node at a time can hold, for example a row of a database; one for each
   * singleton. `owner` is this node. An instance runs only while its node has the lease, so that there
   * is one even where nodes do not agree on who is a member. Default: none.
   */
  readonly lease?: (owner: UniqueAddress) => Lease
  /**
   * How many messages wait on each node while nobody takes them; with more, the oldest are dropped
   * (dead letter, SingletonBufferFull). 0 to 1,000,000; default 50,000, or 1,000 once the singleton has been
   * away for 30 s and no member is leaving.
   */
  readonly bufferSize?: number
  /** It comes from `actor()`, and runs on the oldest member whose release has it. @internal */
  readonly isAppActor?: boolean
  /**
   * With false, this node declines to run an app's singleton. Unlike `role`, nodes need not agree on it, so a deploy
   * that changes it cannot start a second instance. @internal
   */
  readonly mayHost?: boolean
}

/**
 * Actors of which there is one in the whole cluster, on the oldest member. Every node that may run a
 * singleton, or talks to it, calls `init` with the same options. One per system.
 */
export class ClusterSingleton {
  readonly #cluster: Cluster
  readonly #singletons = new Map<string, Started>()
  /** Others were promised that these never run here. */
  readonly #promised = new Set<string>()
  #exitMs = 0

  private constructor(cluster: Cluster) {
    this.#cluster = cluster
    cluster.remoting.register(searchProtocol, (from, name) => {
      const known = this.#singletons.get(name)
      if (known?.manager !== undefined) this.#dispatch(from, { name, message: { type: 'WhereIs' } })
      else if (known !== undefined || appSetups.get(cluster.system) === 'Ended')
        this.#decline(from, name)
    })
  }

  /** The singletons of a system that was started with `Cluster.start`, else CLUSTER_NOT_STARTED. */
  static get(system: ActorSystem): ClusterSingleton {
    return system.extension(singletonExtension)
  }

  /** For the extension: those of a system whose cluster has been started. */
  static create(system: ActorSystem): ClusterSingleton {
    return new ClusterSingleton(Cluster.get(system))
  }

  /**
   * On which node each singleton runs that was started here with `init`, by name, as far as this node
   * knows. Undefined: nobody runs it, or it is not known yet who does.
   */
  get locations(): ReadonlyMap<string, UniqueAddress | undefined> {
    const locations = new Map<string, UniqueAddress | undefined>()
    for (const [name, { location }] of this.#singletons) locations.set(name, location.found?.node)
    return locations
  }

  /**
   * Takes part in running the singleton (or, without the role, in talking to it). Returns the ref to
   * send to; it stays good wherever the instance moves. A second call with the same options returns
   * the same ref; with others of that name it throws SINGLETON_STARTED_OTHERWISE.
   */
  init<M>(options: SingletonOptions<M>): ActorRef<M> {
    checkNames(options, OPTIONS, ClusterError)
    const known = this.#singletons.get(options.name)
    if (known !== undefined) {
      refuseOthers(options.name, known.options, options)
      return known.proxy as ActorRef<M>
    }
    const { name, role, behavior, stopMessage, isAppActor = false } = options
    const { stopTimeoutMs = DEFAULTS.stopTimeoutMs, bufferSize = DEFAULTS.bufferSize } = options
    checkName(name)
    check('bufferSize', bufferSize, BUFFER_MAX)
    check('stopTimeoutMs', stopTimeoutMs, STOP_TIMEOUT_MAX)
    const cluster = this.#cluster
    const { system } = cluster
    // Not before: who only looks at `locations` must not promise others that nothing runs here.
    if (this.#singletons.size === 0) {
      cluster.remoting.register(singletonProtocol, (from, message) => this.#dispatch(from, message))
      cluster.remoting.register(backlogProtocol, (from, { name, message }) => {
        const { manager, proxy } = this.#singletons.get(name) ?? {}
        if (message.type === 'Relayed')
          return (proxy ?? new DeadRef(system, proxyPath(name))).tell(message.value as never)
        const isMoved = manager !== undefined && message.type === 'Backlog'
        const carried = isMoved ? captureCarried(system, manager, message.value) : undefined
        manager?.tell({ type: 'FromBacklog', from, message, carried })
      })
    }
    const location = new SingletonLocation(role)
    const say = (to: UniqueAddress, message: SingletonMessage['message']): void => {
      this.#say(to, { name, message })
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
      say,
    })
    const isRunner = role === undefined || cluster.settings.roles.includes(role)
    const manager =
      isRunner && options.mayHost !== false && !this.#promised.has(name)
        ? system.systemActorOf(
            singletonManagerActor<M>(cluster, {
              name,
              behavior,
              role,
              lease: options.lease?.(cluster.self),
              instanceName: isAppActor ? 'actor' : 'instance',
              stopMessage,
              stopTimeoutMs,
              say,
            }),
            `singleton-${name}`,
          )
        : undefined
    this.#singletons.set(name, {
      options,
      proxy: proxy as ActorRef<ProxyNews>,
      manager,
      location,
    })
    if (manager !== undefined) this.#handOverAtExit(name, manager, stopTimeoutMs)
    this.#flushAtExit(name, proxy as ActorRef<WhenFlushed>)
    return proxy as ActorRef<M>
  }

  /** Comes after the app's actors, which can send until they stop. */
  #flushAtExit(name: string, proxy: ActorRef<WhenFlushed>): void {
    const task = `send the buffer of singleton ${name}`
    addShutdownStep(
      this.#cluster.system.coordinatedShutdown,
      'cluster-exiting',
      2,
      task,
      async () => {
        // The proxy logs what it still has when it stops.
        await proxy
          .ask<'Flushed'>((to) => new WhenFlushed(to), { timeoutMs: HAND_OVER_MS })
          .catch(() => {})
      },
    )
  }

  #handOverAtExit(name: string, manager: ActorRef<ManagerCommand>, stopTimeoutMs: number): void {
    const { coordinatedShutdown, log } = this.#cluster.system
    const timeoutMs = stopTimeoutMs + HAND_OVER_MS
    this.#exitMs = Math.max(this.#exitMs, timeoutMs + 1_000)
    coordinatedShutdown.phaseTimeout('cluster-exiting', this.#exitMs)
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

  #say(to: UniqueAddress, message: SingletonMessage): void {
    if (sameNode(to, this.#cluster.self)) this.#dispatch(to, message)
    else this.#cluster.remoting.post(to, singletonProtocol, message)
  }

  #dispatch(from: UniqueAddress, { name, message }: SingletonMessage): void {
    const known = this.#singletons.get(name)
    if (message.type === 'InstanceAt' || message.type === 'InstanceGone') {
      known?.proxy.tell(new ProxyNews(from, message))
    }
    if (message.type === 'HandOverDone') known?.location.declined(from)
    if (known?.manager !== undefined) {
      known.manager.tell({ type: 'FromManager', from, message })
    } else if (message.type === 'HandOverToMe') this.#decline(from, name)
    // A leaving host waits for the next member by age, unless that one has declined. So it is told early.
    else if (known?.options.mayHost === false && FROM_HOST.includes(message.type))
      this.#decline(from, name)
  }

  /** Promises that the singleton never runs on this node. */
  #decline(to: UniqueAddress, name: string): void {
    this.#promised.add(name)
    this.#say(to, { name, message: { type: 'HandOverDone', epoch: 0 } })
  }
}

interface Started {
  readonly options: Pick<SingletonOptions<never>, 'mayHost'>
  readonly proxy: ActorRef<ProxyNews>
  /** None on nodes that do not run it. */
  readonly manager: ActorRef<ManagerCommand> | undefined
  readonly location: SingletonLocation
}

function refuseOthers(name: string, first: object, second: object): void {
  const others = differingOptions(comparable(first), comparable(second), OPTIONS)
  if (others.length === 0) return
  throw clusterError(
    'SINGLETON_STARTED_OTHERWISE',
    `the singleton ${name} was started on this node with other options (${others.join(', ')}); ` +
      'give it the same ones, or another name',
  )
}

/** A program may name the former default of `bufferSize` in one call, and leave it out in another. */
function comparable(options: object): object {
  const all = { ...DEFAULTS, ...options }
  return all.bufferSize === OUTAGE_BUFFER_SIZE ? { ...all, bufferSize: DEFAULTS.bufferSize } : all
}

function check(name: string, value: number, max: number): void {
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
/** The default of `bufferSize` in a long outage, and its only default in earlier releases. */
const OUTAGE_BUFFER_SIZE = 1_000
const STOP_TIMEOUT_MAX = 3_600_000
/** What a hand-over takes beyond stopping the instance: a few tries. */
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
