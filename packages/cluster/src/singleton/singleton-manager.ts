import { compareAge, isLeavingForGood, type Member, UP_NUMBER_NONE } from '../membership/member.ts'
import { RemovalMargin } from '../fencing/removal-margin.ts'
import { nodeKey, sameNode, type UniqueAddress } from '../node-address.ts'
import type { HandOverMessage } from './messages.ts'

/** How the managers of one singleton proceed; times in milliseconds. */
export interface ManagerRules {
  /** Only members with it run the singleton. */
  readonly role: string | undefined
  /** How long to wait after the removal of a member that may still run. */
  readonly removalMarginMs: number
  /** How long after its end an instance that nobody has stopped is started again. */
  readonly restartAfterMs: number
  /** How often another manager is asked in vain before that is reported. */
  readonly retriesMax: number
  /** How long after the start of a handover, or the end of `AwaitingStash`, its backlog is given up. */
  readonly backlogMs: number
}

/** The messages that this node has accepted for the singleton and not handled. */
export type BacklogState =
  /** An instance takes them. */
  | 'Open'
  /** The instance has a stash, which its cleanup may yet complete. Each resource has its own time limit. */
  | 'AwaitingStash'
  /** The instance takes no more, and some may still be in flight. */
  | 'Growing'
  | 'Complete'
  | 'None'

/** Where a manager stands. */
export type ManagerPhase =
  /** This node is not Up yet, or somebody older is in charge. */
  | 'Younger'
  /** This node is next, and waits for those before it. */
  | 'BecomingOldest'
  | 'Oldest'
  /** The instance was told to stop. */
  | 'HandingOver'
  /** This node runs none, for good. */
  | 'End'

/** What the driver has to do. */
export type ManagerEffect =
  | { readonly type: 'Send'; readonly to: UniqueAddress; readonly message: HandOverMessage }
  | { readonly type: 'Start'; readonly epoch: number }
  /** In good order; `stopped` is called afterwards. */
  | { readonly type: 'Stop' }
  /** At once: this node is no member any more. */
  | { readonly type: 'Kill' }
  /** Send the backlog; `backlogTaken` or `backlogRefused` is called with the reply. */
  | { readonly type: 'PassOn'; readonly to: UniqueAddress }
  | { readonly type: 'DropBacklog' }
  /** These do not answer. The hand-over begins anew; nothing is started without it. */
  | { readonly type: 'Stuck'; readonly waitingFor: readonly UniqueAddress[] }

/**
 * Decides whether this node runs the instance of a singleton. A pure machine.
 *
 * The oldest member runs it. A member starts its own only when each older one that it has ever seen is
 * accounted for: either it has promised that it runs none and never will again (HandOverDone), or it was
 * removed and its process has certainly ended: another one runs at its address, or the margin has
 * passed in which the other side of a split stops. Nothing else starts an instance, however long it
 * takes. A member becomes Up with a higher number than all members of that time, so nobody older turns up
 * afterwards.
 *
 * Each instance has an epoch, higher than those before it: each is on a younger node than the last, or on
 * the same. So the epochs of a node begin with its age, and no clock and no message is needed to
 * know that those of its predecessors were lower.
 *
 * A node promises nothing while it has a backlog, and accepts none once it is leaving. So the next instance cannot
 * start without it. If an heir leaves without a reply, the next one gets a copy, and may get a second from that heir.
 */
export class SingletonManager {
  readonly #self: UniqueAddress
  readonly #rules: ManagerRules
  readonly #margin: RemovalMargin
  #phase: ManagerPhase = 'Younger'
  #members: readonly Member[] = []
  /** Those before us that are still members. */
  #older: readonly Member[] = []
  /** They run none for good. */
  readonly #done = new Set<string>()
  /** They have said that they go, which our view may not tell yet. */
  readonly #going = new Set<string>()
  /** Removed members, and until when they may still run something. */
  readonly #margins = new Map<string, { readonly member: Member; readonly untilMs: number }>()
  /** Who wants to hear when the instance has stopped. */
  readonly #asking = new Map<string, UniqueAddress>()
  readonly #answered = new Set<string>()
  #backlog: BacklogState = 'None'
  #backlogDeadline: number | undefined
  /** The node that the backlog was sent to. */
  #heir: UniqueAddress | undefined
  #hasInstance = false
  #isAborted = false
  /** The cluster as a whole is going to be shut down: what is moved now would be stopped a moment later. */
  #isFullShutdown = false
  #restartAt = 0
  #retries = 0
  #epoch = 0
  /** The first one of this node. */
  #ownEpochs = 0

  constructor(self: UniqueAddress, rules: ManagerRules) {
    this.#self = self
    this.#rules = rules
    this.#margin = new RemovalMargin(rules.removalMarginMs)
  }

  get phase(): ManagerPhase {
    return this.#phase
  }

  /** The highest one that is known. */
  get epoch(): number {
    return this.#epoch
  }

  /** True when this node may go: it runs none, and its successor, if there is one, knows. */
  get isHandedOver(): boolean {
    if (this.#hasInstance || this.#backlog !== 'None') return false
    const next = this.#successor()
    return this.#isAborted || next === undefined || this.#answered.has(nodeKey(next.node))
  }

  /** False once this node has started an instance, or is leaving. */
  get acceptsBacklog(): boolean {
    return this.#phase === 'Younger' || this.#phase === 'BecomingOldest'
  }

  /** Whether another node can take over. */
  get hasSuccessor(): boolean {
    return !this.#isAborted && this.#successor() !== undefined
  }

  /** For an instance that starts now. */
  nextEpoch(): number {
    this.#epoch = Math.max(this.#epoch + 1, this.#ownEpochs)
    return this.#epoch
  }

  /** An instance of that epoch ran somewhere. */
  heard(epoch: number): void {
    this.#epoch = Math.max(this.#epoch, epoch)
  }

  /** An instance of that epoch runs on `node`: so all older ones are accounted for, or it would not. */
  located(node: UniqueAddress, epoch: number): void {
    this.heard(epoch)
    const host = this.#older.find((member) => sameNode(member.node, node))
    if (host === undefined) return
    for (const member of this.#older) {
      if (compareAge(member, host) < 0) this.#done.add(nodeKey(member.node))
    }
    for (const [key, { member }] of this.#margins) {
      if (compareAge(member, host) < 0) this.#margins.delete(key)
    }
  }

  /**
   * Another process runs at the address of `node`, so this one has ended. To be told of it: members are marked
   * and removed within one turn, and who looks at them afterwards finds no mark.
   */
  ended(node: UniqueAddress): void {
    this.#margins.delete(nodeKey(node))
    this.#older = this.#older.filter((member) => !sameNode(member.node, node))
  }

  /** These are the members now, and those nobody can reach. */
  viewed(
    members: readonly Member[],
    now: number,
    unreachable: readonly Member[] = [],
  ): readonly ManagerEffect[] {
    this.#margin.viewed(members, unreachable, now)
    this.#members = members.filter((member) => this.#counts(member))
    const self = members.find(({ node }) => sameNode(node, this.#self))
    const isRanked = self !== undefined && this.#counts(self)
    // Who is not Up yet is younger than everybody.
    const older = this.#members.filter((member) => !isRanked || compareAge(member, self) < 0)
    for (const gone of this.#older) this.#accountFor(gone, older, members, now)
    this.#older = older
    if (!isRanked) return []
    this.#ownEpochs = self.upNumber * EPOCHS_PER_NODE
    if (self.status === 'Down') return this.abort()
    if (self.status === 'Exiting') return this.#go()
    if (self.status !== 'Up' && self.status !== 'Leaving') this.#isFullShutdown = true
    return this.#proceed(now, false)
  }

  /** To be called once a second, and soon after an instance has failed. */
  tick(now: number): readonly ManagerEffect[] {
    if (this.#phase === 'HandingOver' || this.#phase === 'End') return this.#nudge()
    return this.#proceed(now, true)
  }

  receive(from: UniqueAddress, message: HandOverMessage, now: number): readonly ManagerEffect[] {
    switch (message.type) {
      case 'HandOverToMe':
        return this.#askedBy(from)
      case 'HandOverInProgress':
        this.#retries = 0
        return []
      case 'HandOverDone':
        this.heard(message.epoch)
        this.#done.add(nodeKey(from))
        return this.#proceed(now, false)
      case 'TakeOverFromMe':
        this.#going.add(nodeKey(from))
        return this.#proceed(now, false)
      default:
        return message satisfies never
    }
  }

  /** The instance has ended, whether it was told to or not. */
  stopped(now: number): readonly ManagerEffect[] {
    this.#hasInstance = false
    this.#restartAt = now + this.#rules.restartAfterMs
    return this.#phase === 'HandingOver' || this.#phase === 'End' ? this.#end() : []
  }

  /** This node was downed or removed, or its system ends without leaving: nothing may run here any more. */
  abort(how: 'Stop' | 'Kill' = 'Kill'): readonly ManagerEffect[] {
    const hasInstance = this.#hasInstance
    this.#isAborted = true
    this.#phase = 'End'
    return hasInstance ? [{ type: how }] : []
  }

  // ---- passing on the backlog ----

  /** To be called after every other call, and whenever the state changes. */
  backlogIs(state: BacklogState, now: number): readonly ManagerEffect[] {
    const wasHeld = this.#backlog !== 'None'
    this.#backlog = state
    if (this.#phase !== 'HandingOver' && this.#phase !== 'End') return []
    if (state === 'None') return wasHeld && !this.#hasInstance ? this.#end() : []
    if (state === 'AwaitingStash' && this.hasSuccessor) {
      this.#backlogDeadline = undefined
      return []
    }
    this.#backlogDeadline ??= now + this.#rules.backlogMs
    if (state === 'Open') return []
    if (!this.hasSuccessor || now >= this.#backlogDeadline) return [{ type: 'DropBacklog' }]
    if (state === 'Growing' || (this.#heir !== undefined && this.#stays(this.#heir))) return []
    const to = (this.#heir = [...this.#asking.values()].find((node) => this.#stays(node)))
    return to === undefined ? [] : [{ type: 'PassOn', to }]
  }

  /** The members before `heir` are leaving. They get no promise, or one of them could start without the backlog. */
  backlogTaken(heir: UniqueAddress): void {
    const taker = this.#member(heir)
    for (const member of this.#members)
      if (taker !== undefined && compareAge(member, taker) < 0) this.#passOver(member.node)
  }

  backlogRefused(heir: UniqueAddress): void {
    if (this.#heir !== undefined && sameNode(heir, this.#heir)) this.#heir = undefined
    this.#passOver(heir)
  }

  #passOver(node: UniqueAddress): void {
    this.#done.add(nodeKey(node))
    this.#asking.delete(nodeKey(node))
  }

  #stays(node: UniqueAddress): boolean {
    const member = this.#member(node)
    return member !== undefined && !isLeavingForGood(member)
  }

  #member(address: UniqueAddress): Member | undefined {
    return this.#members.find(({ node }) => sameNode(node, address))
  }

  // ---- becoming the oldest ----

  #proceed(now: number, isTick: boolean): readonly ManagerEffect[] {
    // Nobody starts anything before it is Up.
    if (!this.#members.some(({ node }) => sameNode(node, this.#self))) return []
    if (this.#phase === 'End' || this.#phase === 'HandingOver' || this.#isFullShutdown) return []
    if (this.#phase === 'Oldest') {
      // A backlog may hold many bad messages, and must not wait the whole pause for each.
      const isDue = now >= this.#restartAt || (isTick && this.#backlog === 'Complete')
      return this.#hasInstance || !isDue ? [] : this.#start()
    }
    const before = this.#older.filter(({ node }) => !this.#done.has(nodeKey(node)))
    const isNext = before.every(
      (member) => isLeavingForGood(member) || this.#going.has(nodeKey(member.node)),
    )
    if (!isNext) {
      this.#phase = 'Younger'
      return []
    }
    if (this.#phase !== 'BecomingOldest') this.#retries = 0
    this.#phase = 'BecomingOldest'
    if (before.length === 0) {
      const isSafe = [...this.#margins.values()].every(({ untilMs }) => now >= untilMs)
      return isSafe ? this.#start() : []
    }
    if (isTick && ++this.#retries > this.#rules.retriesMax) {
      this.#retries = 0
      return [{ type: 'Stuck', waitingFor: before.map(({ node }) => node) }]
    }
    return before.map(({ node }) => ({ type: 'Send', to: node, message: { type: 'HandOverToMe' } }))
  }

  #start(): readonly ManagerEffect[] {
    this.#phase = 'Oldest'
    this.#hasInstance = true
    this.#margins.clear()
    return [{ type: 'Start', epoch: this.nextEpoch() }]
  }

  /** `member` was older; if it has been removed, its process may go on for a while. */
  #accountFor(
    member: Member,
    older: readonly Member[],
    members: readonly Member[],
    now: number,
  ): void {
    const { node, isReplaced, status } = member
    const key = nodeKey(node)
    if (older.some((each) => sameNode(each.node, node)) || this.#done.has(key)) return
    const hasSuccessor = members.some((each) => each.node.address === node.address)
    if (isReplaced || hasSuccessor) return
    // It has left in order, and somebody even older has been in charge all the time.
    const isInnocent =
      status === 'Exiting' &&
      older.some(
        (each) =>
          compareAge(each, member) < 0 &&
          !isLeavingForGood(each) &&
          !this.#done.has(nodeKey(each.node)),
      )
    const untilMs = this.#margin.stoppedAt(node, now)
    if (!isInnocent) this.#margins.set(key, { member, untilMs })
  }

  // ---- going ----

  #go(): readonly ManagerEffect[] {
    if (this.#phase === 'End' || this.#phase === 'HandingOver') return this.#nudge()
    if (!this.#hasInstance) return this.#end()
    this.#phase = 'HandingOver'
    return [{ type: 'Stop' }, ...this.#nudge()]
  }

  #askedBy(from: UniqueAddress): readonly ManagerEffect[] {
    if (this.#done.has(nodeKey(from))) return []
    if (!this.#hasInstance) {
      this.#asking.set(nodeKey(from), from)
      return this.#end()
    }
    const isFirst = this.#phase !== 'HandingOver'
    this.#phase = this.#phase === 'End' ? 'End' : 'HandingOver'
    this.#asking.set(nodeKey(from), from)
    const answer = { type: 'Send', to: from, message: { type: 'HandOverInProgress' } } as const
    return isFirst ? [{ type: 'Stop' }, answer] : [answer]
  }

  /** We run none, and never will: a promise that others build on. */
  #end(): readonly ManagerEffect[] {
    this.#phase = 'End'
    if (this.#backlog !== 'None') return this.#nudge()
    const answers: ManagerEffect[] = []
    for (const [key, to] of this.#asking) {
      this.#answered.add(key)
      answers.push({ type: 'Send', to, message: { type: 'HandOverDone', epoch: this.#epoch } })
    }
    this.#asking.clear()
    return [...answers, ...this.#nudge()]
  }

  /** Whoever comes next may not have noticed yet that we go. */
  #nudge(): readonly ManagerEffect[] {
    const next = this.#successor()
    if (next === undefined) return []
    const key = nodeKey(next.node)
    if (this.#asking.has(key) || this.#answered.has(key)) return []
    return [{ type: 'Send', to: next.node, message: { type: 'TakeOverFromMe' } }]
  }

  /** Who runs it when we do not; nobody as long as somebody older does. */
  #successor(): Member | undefined {
    if (this.#isFullShutdown) return undefined
    const [next] = this.#members
      .filter(({ node, status }) => {
        if (this.#done.has(nodeKey(node))) return false
        return (status === 'Up' || status === 'Leaving') && !sameNode(node, this.#self)
      })
      .sort(compareAge)
    return next === undefined || this.#older.includes(next) ? undefined : next
  }

  #counts({ status, roles, upNumber }: Member): boolean {
    const { role } = this.#rules
    if (status === 'Joining' || status === 'WeaklyUp' || upNumber === UP_NUMBER_NONE) return false
    return role === undefined || roles.includes(role)
  }
}

/** More than a node starts in a week of failures; with an age for each second, exact until the year 2242. */
const EPOCHS_PER_NODE = 2 ** 20
