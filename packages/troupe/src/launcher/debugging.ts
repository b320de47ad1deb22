import type { Child } from './child.ts'
import { firstGrant, type Heartbeat, nextGrant, SLICE_MS, timeOf } from './shared-clock.ts'

interface Follower {
  /**
   * The node's latest reply to a clock update. Until its first reply, a blocked node does not stop the cluster's clock.
   */
  heartbeat: Heartbeat | undefined
  /** When the unanswered clock update was sent, in `hostMs` time. */
  waitingSince: number | undefined
  isReported: boolean
}

export class Debugging {
  readonly #firstPort: number
  readonly #ports: number[] = []
  readonly #followers = new Map<Child, Follower>()
  readonly #report: (child: Child, message: string) => void
  #grant = firstGrant(hostMs())
  /**
   * No node counts as idle before this time. Calls delayed by a breakpoint can thus start before the nodes' wall clock
   * jumps to real time (see `nextGrant`).
   */
  #busyUntil = -Infinity
  #ticking: NodeJS.Timeout | undefined

  constructor(firstPort: number, report: (child: Child, message: string) => void) {
    this.#firstPort = firstPort
    this.#report = report
  }

  now(): number {
    return timeOf(this.#grant, hostMs())
  }

  portOf(index: number): number | undefined {
    return this.#ports[index]
  }

  /** The node's previous process must have exited, because the inspector port is reused. */
  async openInspector(child: Child, index: number): Promise<void> {
    const port = this.#ports[index] ?? (this.#firstPort && this.#firstPort + index)
    this.#ports[index] = await child.request(10_000, 'openInspector', port)
  }

  /** Checks whether the node's event loop is blocked, by a breakpoint or busy code. */
  isStopped(child: Child | undefined, forMs = 250): boolean {
    const { heartbeat, waitingSince = Infinity } = (child && this.#followers.get(child)) ?? {}
    return heartbeat !== undefined && hostMs() - waitingSince > forMs
  }

  add(child: Child): void {
    const follower = { heartbeat: undefined, waitingSince: undefined, isReported: false }
    this.#followers.set(child, follower)
    this.#tick()
    this.#ticking ??= setInterval(() => this.#tick(), SLICE_MS / 4).unref()
  }

  remove(child: Child): void {
    this.#followers.delete(child)
  }

  stop(): void {
    clearInterval(this.#ticking)
  }

  #tick(): void {
    const heartbeats = [...this.#followers.values()].flatMap(({ heartbeat }) => heartbeat ?? [])
    this.#grant = nextGrant(this.#grant, hostMs(), heartbeats)
    for (const [child, follower] of this.#followers) {
      if (follower.waitingSince === undefined) void this.#send(child, follower)
      else if (!follower.isReported && this.isStopped(child, 1_000)) {
        follower.isReported = true
        this.#report(child, "is at a breakpoint or busy; the cluster's clock waits for it")
      }
    }
  }

  async #send(child: Child, follower: Follower): Promise<void> {
    follower.waitingSince = hostMs()
    // The request fails if the process ends, or is paused by an injected fault.
    const isIdle = await child.request(60_000, 'grant', this.#grant).catch(() => undefined)
    follower.waitingSince = undefined
    if (isIdle === undefined) return
    const at = this.now()
    if (follower.isReported) {
      this.#busyUntil = at + 1_000
      this.#report(child, 'continues')
    }
    follower.heartbeat = { at, isIdle: isIdle && at >= this.#busyUntil }
    follower.isReported = false
  }
}

/** Returns monotonic time, identical across a machine's processes. */
export function hostMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}
