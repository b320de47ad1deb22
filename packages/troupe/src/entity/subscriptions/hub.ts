import { type ActorRef, Behaviors } from '@troupe/actor'
import { runOutsideAsyncContext } from '@troupe/actor/spi'
import { TroupeError } from '../../errors.ts'
import { checkStreamOptions } from '../../client/stream-client.ts'
import type { Environment } from '../environment.ts'
import { qualified, unqualified } from '../../record/record.ts'
import { checkListed, encodeUser } from './access.ts'
import {
  type SubscribeRequest,
  type Subscription,
  WATCH_ARGUMENT_BYTES_MAX,
  WRITES_QUERY,
} from '../../client/live-client.ts'
import { RENEW_MS, TICK_MS, type Ticked, type Update } from '../../record/feed-protocol.ts'
import { Follower, type LocalSubscription, Watcher } from './subscriptions.ts'
import { type Outgoing, Upstream } from './upstream.ts'

/** Connects this node's subscriptions to their entities, and runs one timer for all subscriptions and publishers. */
export class Hub {
  subscriptions = 0
  readonly #environment: Environment
  readonly #upstreams = new Map<string, Upstream>()
  readonly #publishers = new Set<Ticked>()
  /** Subscriptions that fail if the entity does not accept them in time. */
  readonly #starting = new Set<LocalSubscription>()
  readonly #unsent = new Set<string>()
  #ref: ActorRef<Update> | undefined
  #count = 0
  #isTicking = false

  constructor(environment: Environment) {
    this.#environment = environment
  }

  subscribe(request: SubscribeRequest): Subscription {
    const environment = this.#environment
    const { caller, timers } = environment
    const { kind, id, name, as, isRetry = false } = request
    if (timers.isStopped)
      throw new TroupeError('NODE_STOPPED', 'this node has stopped; subscribe through another node')
    const args = kind === 'Watch' ? request.args : '[]'
    const user = as === undefined ? undefined : encodeUser(as)
    if (user !== undefined) checkListed(caller.types.get(request.type)?.definition, name, args)
    const { definition } = caller.type(request.type)
    caller.ref(definition.name, id)
    if (kind === 'Watch' && name !== WRITES_QUERY) definition.query(name)
    if (kind === 'Follow') {
      definition.checkStream(name)
      checkStreamOptions({ after: request.after, last: request.last })
    }
    if (Buffer.byteLength(args) > WATCH_ARGUMENT_BYTES_MAX)
      throw new TroupeError(
        'VALUE_TOO_LARGE',
        `the arguments of a watch exceed ${WATCH_ARGUMENT_BYTES_MAX} bytes`,
      )
    const storeId = qualified(definition.name, id)
    const upstream = this.#upstreams.get(storeId) ?? new Upstream(() => ++this.#count)
    this.#upstreams.set(storeId, upstream)
    const subscriber = { number: ++this.#count, kind, name, args, user, isRetry }
    const onClose = (): void => {
      this.subscriptions--
      this.#starting.delete(subscription)
      upstream.remove(subscription)
      this.#sendSoon(storeId)
    }
    const subscription: LocalSubscription =
      kind === 'Watch'
        ? new Watcher(subscriber, onClose)
        : new Follower(subscriber, onClose, environment, upstream, {
            ...request,
            type: definition.name,
          })
    this.subscriptions++
    upstream.add(subscription)
    if (!isRetry) this.#starting.add(Object.assign(subscription, { startedAt: timers.elapsed() }))
    this.#sendSoon(storeId)
    this.#startTicking()
    return subscription
  }

  watchOver(publisher: Ticked): void {
    this.#publishers.add(publisher)
    this.#startTicking()
  }

  #receive(update: Update): void {
    const { entity, feed, number } = update
    const upstream = this.#upstreams.get(entity)
    if (upstream?.feed === feed) {
      upstream.receive(update, this.#environment.timers.elapsed())
      this.#sendSoon(entity)
    } else if (upstream === undefined && number > 0) this.#send(entity, { ...CLOSE, feed })
  }

  #sendSoon(storeId: string): void {
    if (this.#unsent.add(storeId).size > 1) return
    const sendAll = (): void => {
      for (const each of this.#unsent) {
        this.#unsent.delete(each)
        this.#sendDue(each)
      }
    }
    void runOutsideAsyncContext(() => Promise.resolve().then(sendAll))
  }

  #sendDue(storeId: string): void {
    const upstream = this.#upstreams.get(storeId)
    if (upstream === undefined) return
    if (upstream.listeners.size === 0) this.#upstreams.delete(storeId)
    const request =
      upstream.listeners.size === 0
        ? { ...CLOSE, feed: upstream.feed }
        : upstream.request(this.#environment.timers.elapsed())
    if (request !== undefined) this.#send(storeId, request)
  }

  #send(storeId: string, request: Outgoing): void {
    const { caller, cluster, system, timers } = this.#environment
    if (timers.isStopped) return
    const { type, id } = unqualified(storeId)
    const replyTo = (this.#ref ??= system.systemActorOf(
      Behaviors.receive<Update>((update) => {
        this.#receive(update)
        return Behaviors.same
      }),
      'troupe-subscriptions',
    ))
    const from = { node: cluster.self.uid, replyTo, ...(caller.isInSetup && { isSetup: true }) }
    caller.ref(type, id).tell({ type: 'Feed', ...from, ...request })
  }

  #startTicking(): void {
    if (this.#isTicking) return
    this.#isTicking = true
    void runOutsideAsyncContext(() => this.#tickAll())
  }

  async #tickAll(): Promise<void> {
    const { cluster, timers } = this.#environment
    while (this.#upstreams.size + this.#publishers.size > 0) {
      const before = timers.elapsed()
      await (this.#starting.size > 0 ? timers.sleep(TICK_MS) : timers.idle(TICK_MS))
      if (timers.isStopped) break
      const now = timers.elapsed()
      const uids = new Set(cluster.state.members.map(({ node }) => node.uid))
      const isMember = (uid: string): boolean => uids.has(uid)
      // After a pause, or time that a test has skipped, subscribers renew their leases before any of them expires.
      const leaseTime = now - before < RENEW_MS ? now : before
      for (const each of this.#publishers)
        if (!each.tick(leaseTime, isMember)) this.#publishers.delete(each)
      for (const each of this.#starting) if (!each.isStarting(now)) this.#starting.delete(each)
      for (const [storeId, upstream] of this.#upstreams) {
        upstream.tick(now, isMember)
        this.#sendDue(storeId)
      }
    }
    this.#isTicking = false
    for (const { listeners } of this.#upstreams.values())
      for (const listener of listeners.values()) (listener as LocalSubscription).lose()
  }
}

const CLOSE = { number: 0, ack: 0, wantsReply: false, add: [], remove: [] }
