import {
  type ActorCell,
  captureTrace,
  type Gate,
  type InternalRef,
  RateLimitedLog,
  RuntimeEntry,
  type SystemCore,
  takeGated,
  withTrace,
} from '@troupe/actor/spi'
import type { Cluster } from '../cluster.ts'
import { nodeKey, type UniqueAddress } from '../node-address.ts'
import { DeadRef, RemoteRef } from '../remote/remote-ref.ts'
import { SingletonInlet, type InletOwner } from './inlet.ts'
import { backlogProtocol, proxyPath } from './messages.ts'
import { PacedSender } from './paced-sender.ts'
import { SenderTracker } from './sender-tracker.ts'
import type { BacklogState } from './singleton-manager.ts'

/** A message, with its sender's trace. */
export interface BacklogEntry {
  readonly value: unknown
  readonly carried: unknown
}

/**
 * The unhandled messages sent to this node through a singleton's ref. While an instance runs, they are in its mailbox
 * and stash, tagged with this object as their `Gate`. Between instances, this object stores them.
 */
export class SingletonBacklog implements Gate, InletOwner {
  /** The nodes that may still send to the current instance. */
  senders: SenderTracker
  /** How many backlog messages the instance has taken and not stashed. */
  consumedCount = 0
  readonly #cluster: Cluster
  readonly #system: SystemCore
  readonly #name: string
  readonly #senderWaitMs: number
  readonly #onStateChanged: () => void
  readonly #log: RateLimitedLog
  /**
   * `Cut`: the instance still runs, but gets no further messages. `Growing`: messages in flight are being collected.
   * `Sealed`: further messages become dead letters. `Ended`: the instance has stopped, and its messages are discarded.
   */
  #stage: 'Open' | 'Cut' | 'Growing' | 'Sealed' | 'Ended' = 'Sealed'
  #cell: ActorCell | undefined
  #inlet: SingletonInlet | undefined
  #messages: BacklogEntry[] = []
  /** The message that the instance took last, in case it stashes it. */
  #currentMessage: unknown
  /** The messages taken before `#currentMessage`. A persistent actor that pipelines commands may still stash them. */
  #earlierMessages: unknown[] = []
  /** Whether to collect the remaining stash after the instance's cleanup (`PostStop`, resources). */
  #awaitsStash = false
  /**
   * Whether an unstash after `detachFromMailbox` moves the whole stash into the backlog. Until then it stays available
   * to `PostStop`.
   */
  #takesStashOnUnstash = false
  #pacedSender: PacedSender<BacklogEntry | undefined> | undefined

  /** `onStateChanged` is called when `state` may have changed. */
  constructor(cluster: Cluster, name: string, waitMs: number, onStateChanged: () => void) {
    this.#cluster = cluster
    this.#system = cluster.system as SystemCore
    this.#name = name
    this.#senderWaitMs = waitMs
    this.#onStateChanged = onStateChanged
    this.#log = new RateLimitedLog(cluster.system.log, cluster.system.platform.clock)
    this.senders = new SenderTracker(waitMs)
  }

  /** Returns the backlog's state, first sealing it if all senders have finished. */
  state(now: number): BacklogState {
    if (this.#stage === 'Growing' && !this.#awaitsStash) {
      const members = this.#cluster.state.members.map(({ node }) => nodeKey(node))
      if (this.senders.haveAllFinished(members, now)) this.close('Sealed')
    }
    if (this.#stage === 'Open' || this.#stage === 'Cut') return 'Open'
    if (this.#stage === 'Growing') return this.#awaitsStash ? 'AwaitingStash' : 'Growing'
    return this.#messages.length > 0 ? 'Complete' : 'None'
  }

  /** Gives the kept messages to a new instance, before any proxy knows of it. */
  openForInstance(cell: ActorCell): void {
    const { singletonInlets } = this.#system
    this.close('Ended')
    singletonInlets.delete(this.#inlet?.path ?? '')
    singletonInlets.set(cell.path, (this.#inlet = new SingletonInlet(cell, this)))
    this.senders = new SenderTracker(this.#senderWaitMs)
    this.consumedCount = 0
    this.#cell = cell
    this.#stage = 'Open'
    cell.ensureExtras().inheritedCount = this.#messages.length
    for (const { value, carried } of this.#messages.splice(0))
      cell.enqueueObserved(carried, value, this)
  }

  tell(sent: unknown, isLocal: boolean): void {
    const cell = this.#cell as ActorCell
    const message = cell.dispatcher.tap?.withOwnRefs(cell, sent) ?? sent
    if (this.#stage === 'Ended' || message === undefined) return cell.tell(message)
    if (cell.dispatcher.tap?.tracer?.intercept(cell, message, cell, isLocal) === true) return
    const carried = captureTrace(this.#system, cell, message)
    if (this.#stage === 'Open') cell.enqueueObserved(carried, message, this)
    else if (this.#stage !== 'Sealed') this.#messages.push({ value: message, carried })
    else this.#dropAsDeadLetters([{ value: message, carried }])
  }

  onWatchChanged(proxy: InternalRef, isWatching: boolean): void {
    const node = nodeKey(proxy instanceof RemoteRef ? proxy.node : this.#cluster.self)
    if (isWatching) this.senders.onWatch(node)
    else this.senders.onUnwatch(node)
    if (this.#stage === 'Growing') this.#onStateChanged()
  }

  withholds(entry: RuntimeEntry): boolean {
    if (this.#stage === 'Cut' && this.#takesStashOnUnstash) {
      const cell = this.#cell as ActorCell
      // The unstashed messages are older than the rest of the stash.
      const unstashed = [entry, ...takeGated(cell, this, false)]
      this.#messages = [...unstashed, ...takeGated(cell, this, true), ...this.#messages]
      return true
    }
    if (
      isPipelining(this.#cell as ActorCell) &&
      this.#earlierMessages.push(this.#currentMessage) > EARLIER_MAX
    )
      this.#earlierMessages.shift()
    this.#currentMessage = entry.value
    this.consumedCount++
    return false
  }

  /** Returns this gate if the message being stashed belongs to the backlog, so that it stays tagged. */
  gateForStash(message: unknown): Gate | undefined {
    if (message === this.#currentMessage) this.#currentMessage = undefined
    else if (!this.#earlierMessages.includes(message)) return undefined
    this.consumedCount--
    return this
  }

  /**
   * Removes the backlog from the mailbox, so that the instance can stop. Waits for the running handler, which may use
   * the stash.
   */
  detachFromMailbox(withStash: boolean): void {
    const cell = this.#cell as ActorCell
    const withholds = (): boolean => {
      if (this.#stage !== 'Open') return true
      this.#messages = takeGated(cell, this, false)
      // A pipelining actor may yet stash commands that are newer than its stash.
      this.#takesStashOnUnstash = withStash && !isPipelining(cell)
      this.#stage = 'Cut'
      return true
    }
    cell.requeueWithheld(new RuntimeEntry('Stop', { withholds }))
  }

  /** Takes the messages from an instance that begins to stop, and collects those in flight. */
  collectFromInstance(withStash: boolean): void {
    const cell = this.#cell as ActorCell
    this.#messages = [...takeGated(cell, this, false), ...this.#messages]
    this.#awaitsStash = withStash && cell.extras?.stash?.isEmpty === false
    this.#stage = 'Growing'
    this.#onStateChanged()
  }

  /** Moves the remaining stash into the backlog, after the instance's cleanup. */
  collectStash(): void {
    if (!this.#awaitsStash) return
    this.#awaitsStash = false
    const stashed = takeGated(this.#cell as ActorCell, this, true)
    if (this.#stage !== 'Growing') return this.#dropAsDeadLetters(stashed)
    this.#messages = [...stashed, ...this.#messages]
    this.#onStateChanged()
  }

  close(stage: 'Sealed' | 'Ended'): void {
    this.#stage = stage
    this.#inlet?.terminate()
  }

  /**
   * Adopts a predecessor's backlog. No instance runs while a backlog moves, so a second one is a duplicate and is
   * ignored.
   */
  adoptFromPredecessor(messages: BacklogEntry[]): void {
    if (this.#messages.length === 0) this.#messages = messages
  }

  /** Sends a copy, and keeps the messages until `clear`. */
  sendToSuccessor(to: UniqueAddress): void {
    const { remoting } = this.#cluster
    const name = this.#name
    this.#pacedSender?.takeAll()
    this.#pacedSender = new PacedSender(this.#system, {
      hasRoom: () => remoting.hasRoom(to.address, 'ordinary'),
      send: (each) =>
        withTrace(this.#system, each?.carried, () =>
          remoting.post(to, backlogProtocol, {
            name,
            message: each ? { type: 'Backlog', value: each.value } : { type: 'BacklogEnd' },
          }),
        ),
    })
    for (const each of [...this.#messages, undefined]) this.#pacedSender.send(each)
  }

  clear(): BacklogEntry[] {
    this.#pacedSender?.takeAll()
    return this.#messages.splice(0)
  }

  dropAll(): void {
    if (this.#stage === 'Growing') this.close('Sealed')
    this.#dropAsDeadLetters(this.clear())
  }

  warnOfLoss(messages: number): void {
    if (messages === 0) return
    this.#log.warn(
      { singleton: this.#name, messages },
      'singleton messages reached no successor and are dead letters. Keep a node of this release running while others stop',
    )
  }

  #dropAsDeadLetters(messages: readonly BacklogEntry[]): void {
    this.warnOfLoss(messages.length)
    const recipient = new DeadRef(this.#system, proxyPath(this.#name))
    for (const { value, carried } of messages)
      withTrace(this.#system, carried, () =>
        this.#system.deadLetters.drop(value, recipient, 'ActorStopped'),
      )
  }
}

function isPipelining({ extras }: ActorCell): boolean {
  return extras?.persistent?.drainSignal !== undefined
}

const EARLIER_MAX = 1_000
