import { runOutsideAsyncContext } from '@troupe/actor/spi'
import { TroupeError } from '../../errors.ts'
import type { Changes } from '../../record/data/entity-data.ts'
import { entryPath } from '../../record/data/layout.ts'
import { type Failure, toFailure } from '../../record/failure.ts'
import { digest, type Reply } from '../../record/protocol.ts'
import { qualified } from '../../record/record.ts'
import { type Owner, type StoredEntity, storeFailure } from '../stored-entity.ts'
import { backoffMs } from '../../record/work/attempts.ts'
import { forbidden } from './access.ts'
import { Feed, type Source } from './feed.ts'
import { Frozen } from './frozen.ts'
import { WRITES_QUERY } from '../../client/live-client.ts'
import type { FeedRequest, Subscriber, Update } from '../../record/feed-protocol.ts'
import { endOf, endsNode } from './queries.ts'
import type { Evaluation, Use } from './reader.ts'
import type { User } from '../../api/live-types.ts'
import type { Committed } from '../../record/loaded-record.ts'

export interface Publishing extends Owner {
  readonly loaded: StoredEntity | undefined
  readonly holding: { readonly bytes: number }
  load(): Promise<StoredEntity>
}

interface Member extends Omit<Subscriber, 'user'>, Use {
  readonly feed: Feed<Member>
  readonly size: number
  values: readonly unknown[]
  status: 'New' | 'Validating' | 'Valid' | 'Admitted' | 'Revoked' | 'Removed'
  readsWatchers: boolean
}

/** Serves one entity's subscriptions: admits subscribers, checks their access, and sends durable changes. */
export class Publisher {
  readonly #host: Publishing
  readonly #storeId: string
  /** The feed of each subscribing node, by uid. */
  readonly #feeds = new Map<string, Feed<Member>>()
  readonly #joining = new Set<Member>()
  readonly #admitted = new Set<Member>()
  #size = 0
  #subscribedBytes = 0
  /**
   * The entity's size when `#checkMemory` last found enough memory. The value is kept after subscribers disconnect, so
   * that reconnecting does not trigger another check.
   */
  #grantedBytes = 0
  readonly #userSizes = new Map<string, number>()
  #published: Committed | undefined
  #presence = 0
  /**
   * The state against which all subscribers' access was last checked, or undefined if it must be rechecked before
   * publishing.
   */
  #checked: { readonly state: string | undefined } | undefined
  #isFlushing = false
  #loadAt = 0
  #loadFailures = 0

  constructor(host: Publishing) {
    this.#host = host
    this.#storeId = qualified(host.definition.name, host.id)
  }

  get hasFeeds(): boolean {
    return this.#feeds.size > 0
  }

  receive(request: FeedRequest): void {
    const { environment } = this.#host
    const { node, number } = request
    let feed = this.#feeds.get(node)
    if (feed !== undefined && feed.id > request.feed) return
    const isServed = !environment.isInSetup || request.isSetup === true
    const isNew = number === 1 && feed?.id !== request.feed && isServed
    if (feed !== undefined && (feed.id < request.feed || number === 0)) feed = this.#drop(node)
    if (isNew) this.#feeds.set(node, (feed = new Feed(request)))
    if (feed?.receive(request, environment.timers.elapsed())) {
      for (const each of request.remove) this.#remove(feed.members.get(each))
      for (const each of request.add) this.#add(feed, each)
      environment.hub.watchOver(this)
    } else if (number > 0) {
      this.#drop(node)
      this.#tell({ id: request.feed, replyTo: request.replyTo }, LOST)
    }
    this.flushSoon()
  }

  /** Drops expired feeds and retries publishing. Returns whether further ticks are needed. */
  tick(now: number, isMember: (uid: string) => boolean): boolean {
    for (const [node, feed] of this.#feeds) {
      if (feed.expiresAt > now && isMember(node)) continue
      this.#drop(node)
      this.#tell(feed, LOST)
      this.flushSoon()
    }
    // Retry if subscribers await admission, or if publishing stopped after a failure or while this node was fenced.
    if (
      this.#joining.size > 0 ||
      this.#published === undefined ||
      this.#published !== this.#host.loaded?.committed
    )
      this.flushSoon()
    return this.hasFeeds
  }

  /**
   * Rechecks subscribers' access after each state change. One write can hold several changes, so checking once per
   * write would miss access that was revoked and then restored.
   */
  changed(entity: StoredEntity): void {
    this.#checked = { state: entity.record.state }
    for (const member of this.#admitted) this.#checkAhead(entity, member)
  }

  written(committed: Committed, rows: Changes | undefined): void {
    const entries = new Map<string, string[]>()
    for (const feed of this.#feeds.values()) {
      for (const stream of feed.streams) {
        const end = endOf(committed, stream)
        if (!entries.has(stream)) entries.set(stream, lastEntries(rows, stream, end.last))
        feed.appended(stream, entries.get(stream) as string[], end)
      }
    }
    this.flushSoon()
  }

  flushSoon(): void {
    if (this.#isFlushing || !this.hasFeeds) return
    this.#isFlushing = true
    void runOutsideAsyncContext(() => Promise.resolve().then(() => this.#flush()))
  }

  /** Ends all subscriptions, so that their nodes resubscribe at the entity's next owner. */
  stop(): void {
    for (const [node, feed] of this.#feeds) {
      this.#drop(node)
      this.#tell(feed, LOST)
    }
  }

  #flush(): void {
    this.#isFlushing = false
    const { environment, reader, loaded: entity } = this.#host
    const committed = environment.cluster.isFenced ? undefined : entity?.committed
    this.#checkMemory()
    if (entity === undefined && this.#joining.size + this.#admitted.size > 0) this.#load()
    let source: Source<Member> | undefined
    if (entity === undefined || committed === undefined) this.#published = undefined
    else {
      if (committed !== this.#published) this.#advance(committed)
      for (const member of this.#joining) this.#join(entity, committed, member)
      if (this.#presence !== reader.presence.version) {
        this.#presence = reader.presence.version
        for (const member of this.#admitted)
          if (member.readsWatchers) member.feed.invalidate(member)
      }
      source = this.#sourceOf(committed)
      this.#weigh()
    }
    for (const feed of this.#feeds.values()) {
      const update = feed.update(source)
      if (update !== undefined) this.#tell(feed, update)
    }
  }

  /**
   * Ends the entity's subscriptions if the node lacks memory. Checks at the first subscription, and whenever the entity
   * has grown substantially.
   */
  #checkMemory(): void {
    const { environment, holding } = this.#host
    if (holding.bytes <= GROWTH_MAX * this.#grantedBytes) return
    if (!environment.budget.refusesSubscription()) return void (this.#grantedBytes = holding.bytes)
    const message = `the node of ${this.#storeId} lacks the memory to keep it loaded for subscribers; retry later, add nodes, or raise the heap limit`
    for (const member of [...this.#joining, ...this.#admitted]) {
      environment.budget.shed.budget++
      this.#remove(member, toFailure(new TroupeError('TOO_MANY_SUBSCRIPTIONS', message)))
    }
  }

  #advance(committed: Committed): void {
    const { state } = committed
    const isChecked = this.#checked !== undefined && this.#checked.state === state
    const isSame = this.#published !== undefined && this.#published.state === state
    this.#checked = undefined
    this.#published = committed
    for (const member of this.#admitted) {
      if (!isChecked && !this.#host.reader.allows(member, state)) this.#refuse(member)
      else if (member.kind === 'Watch' && (!isSame || member.name === WRITES_QUERY))
        member.feed.invalidate(member)
    }
  }

  #sourceOf(committed: Committed): Source<Member> {
    // Share query results among watchers. Limit the cache, because there may be many distinct, large results.
    const shared = new Map<string, Evaluation>()
    return {
      endOf: (stream) => endOf(committed, stream),
      evaluate: (member) => {
        if (member.name === WRITES_QUERY) return { type: 'Result', value: `${committed.revision}` }
        const key = `${member.attemptId}${member.name}`
        const evaluation = shared.get(key) ?? this.#host.reader.evaluate(member, committed.state)
        if (!evaluation.readsCaller && shared.size < SHARED_MAX) shared.set(key, evaluation)
        member.readsWatchers = evaluation.readsWatchers
        const { outcome } = evaluation
        return outcome.type === 'Result' ? outcome : this.#remove(member, outcome)
      },
    }
  }

  #add(feed: Feed<Member>, { user, ...subscriber }: Subscriber): void {
    const size = MEMBER_BYTES + subscriber.args.length + (user?.length ?? 0)
    const member: Member = {
      ...subscriber,
      entity: this.#storeId,
      attemptId: `watch/${subscriber.args === '[]' ? '' : digest(subscriber.args)}/`,
      user: user === undefined ? undefined : new Frozen(user),
      feed,
      size,
      values: [],
      status: 'New',
      readsWatchers: false,
    }
    feed.members.set(member.number, member)
    this.#joining.add(member)
    if (this.#count(member, size)) return
    const message = `${this.#storeId} has too many subscriptions; close some, or spread them over more entities`
    this.#remove(member, toFailure(new TroupeError('TOO_MANY_SUBSCRIPTIONS', message)))
  }

  /** Adds `size` to the entity's and the user's memory totals. Returns false if either exceeds its limit. */
  #count({ user }: Member, size: number): boolean {
    this.#size += size
    let userSize = 0
    if (user !== undefined) {
      const { id } = user.value as User
      userSize = (this.#userSizes.get(id) ?? 0) + size
      if (userSize === 0) this.#userSizes.delete(id)
      else this.#userSizes.set(id, userSize)
    }
    return this.#size <= MEMBERS_BYTES_MAX && userSize <= USER_BYTES_MAX
  }

  #join(entity: StoredEntity, committed: Committed, member: Member): void {
    const { reader } = this.#host
    if (member.status === 'New') this.#validate(member)
    if (member.status !== 'Valid') return
    if (!reader.allows(member, committed.state)) return this.#refuse(member)
    member.status = 'Admitted'
    this.#joining.delete(member)
    this.#admitted.add(member)
    member.feed.admit(member)
    if (member.user !== undefined) reader.presence.add(member, member.user.value as User)
    // The new subscriber's access has not been checked against changes that are not yet durable.
    this.#checked = undefined
    if (entity.record.state !== committed.state) this.#checkAhead(entity, member)
  }

  #validate(member: Member): void {
    const { definition, environment, reader } = this.#host
    const accept = (values: readonly unknown[]): void => {
      member.values = values
      if (member.status === 'Validating') member.status = 'Valid'
    }
    const run = (): void | Promise<void> => {
      const fail = (error: unknown): void => this.#remove(member, toFailure(error))
      try {
        const values = reader.validateInTime({ ...member, isRetry: false }, member.args)
        if (member.kind === 'Follow') definition.checkStream(member.name)
        else if (member.name !== WRITES_QUERY) definition.query(member.name)
        return values instanceof Promise ? values.then(accept, fail) : accept(values)
      } catch (error) {
        fail(error)
      }
    }
    member.status = 'Validating'
    const blame = member.isRetry ? environment.guard.blame(member) : undefined
    // With `isRetry` set, the crash guard would track async callbacks. That is unnecessary, because queries and access
    // rules are synchronous.
    Object.assign(member, { isRetry: false })
    const pending =
      blame === undefined
        ? run()
        : blame.then((found) => (found ? this.#remove(member, endsNode(member, found)) : run()))
    void pending?.then(
      () => this.flushSoon(),
      // The store is unavailable, so retry at the next tick.
      () =>
        member.status === 'Validating' && Object.assign(member, { status: 'New', isRetry: true }),
    )
  }

  /**
   * Checks access against the in-memory state, which is not yet durable. If access is denied, the subscription ends
   * once that state is stored.
   */
  #checkAhead(entity: StoredEntity, member: Member): void {
    if (member.status !== 'Admitted' || this.#host.reader.allows(member, entity.record.state))
      return
    member.status = 'Revoked'
    entity.whenDurable((failure) => {
      if (failure === undefined) return this.#refuse(member)
      this.#checked = undefined
      if (member.status === 'Revoked') member.status = 'Admitted'
    })
  }

  #refuse(member: Member): void {
    this.#remove(member, toFailure(forbidden(member.name)))
  }

  #remove(member: Member | undefined, failure?: Failure): undefined {
    if (member === undefined || member.status === 'Removed') return
    member.status = 'Removed'
    this.#count(member, -member.size)
    this.#joining.delete(member)
    member.feed.remove(member, failure)
    if (this.#admitted.delete(member) && member.user !== undefined)
      this.#host.reader.presence.remove(member, member.user.value as User)
    this.#weigh()
    this.flushSoon()
  }

  #weigh(): void {
    const bytes = this.#admitted.size === 0 ? 0 : this.#host.holding.bytes + this.#size
    this.#host.environment.budget.subscribedBytes += bytes - this.#subscribedBytes
    this.#subscribedBytes = bytes
  }

  #drop(node: string): undefined {
    for (const member of this.#feeds.get(node)?.members.values() ?? []) this.#remove(member)
    this.#feeds.delete(node)
  }

  #load(): void {
    const { timers, system } = this.#host.environment
    if (this.#loadAt > timers.elapsed()) return
    this.#loadAt = Infinity
    const ended = (failure?: Reply): void => {
      this.#loadFailures = failure === undefined ? 0 : Math.min(this.#loadFailures + 1, 4)
      this.#loadAt =
        timers.elapsed() +
        (failure ? backoffMs(this.#loadFailures, system.platform.random.next()) : 0)
      // If the entity fails to load, fail only new subscriptions. Subscriptions resent after a reconnect keep waiting,
      // because the cause may be a rolling deploy that will soon finish.
      if (failure?.type === 'Failure')
        for (const member of this.#joining) if (!member.isRetry) this.#remove(member, failure)
      this.flushSoon()
    }
    this.#host.load().then(
      () => ended(),
      (error: unknown) => ended(storeFailure(error)),
    )
  }

  #tell(
    { id, replyTo }: Pick<Feed<Member>, 'id' | 'replyTo'>,
    content: Omit<Update, 'type' | 'entity' | 'owner' | 'feed'>,
  ): void {
    const owner = this.#host.environment.cluster.self.uid
    replyTo.tell({ type: 'Update', entity: this.#storeId, owner, feed: id, ...content })
  }
}

function lastEntries(rows: Changes | undefined, stream: string, last: number): string[] {
  const entries: string[] = []
  for (let text; (text = rows?.get(entryPath(stream, last - entries.length)));) entries.push(text)
  return entries.reverse()
}

const LOST = { number: 0, seen: 0 }
const GROWTH_MAX = 1.25
const SHARED_MAX = 64
const MEMBER_BYTES = 600
/** The memory limit of an entity's subscriptions. About 100,000 subscriptions with short arguments fit. */
const MEMBERS_BYTES_MAX = 64 * 1024 * 1024
/** The memory limit of one user's subscriptions to an entity, so that no user can crowd out others. */
const USER_BYTES_MAX = 1024 * 1024
