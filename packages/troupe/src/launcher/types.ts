import type { Fault } from '../client/node-reports.ts'
import type { Duration } from '../duration.ts'

/** Options of `launch`. */
export interface LaunchOptions {
  /** The number of node processes, from 1 to 32. Default 3. */
  readonly nodes?: number
  /**
   * The node numbers for each role, such as `{ worker: [2, 3] }`. If neither this option nor the app's settings assign
   * roles, every node has all roles that the app uses.
   */
  readonly roles?: Readonly<Record<string, readonly number[]>>
  /** The loopback port that forwards requests to the nodes, or 0 for any free port. Default 7070. */
  readonly port?: number
  /** The store's folder. Only one cluster can use it at a time. Default `.troupe`. */
  readonly data?: string
  /** A PostgreSQL URL or a folder, in place of `data`. Only one cluster can use the store at a time. */
  readonly store?: string
  /**
   * A `.env` file for the nodes. The file need not exist, and the real environment takes precedence. If the app appears
   * to load env files itself, the nodes do not get any variable that a file such as `.env.local` overrides. Default:
   * none.
   */
  readonly envFile?: string
  /**
   * Opens an inspector on each node, on consecutive loopback ports from this number, or on free ports if 0. The
   * cluster's clock then stops while a node is at a breakpoint. Default: no inspector.
   */
  readonly inspectPort?: number
  /** Reloads when `envFile` or a file of the app changes. Default false. */
  readonly watch?: boolean
  /** Additional environment variables for the nodes. */
  readonly env?: Readonly<Record<string, string>>
  /** Returns a node's HTTP and cluster ports, by zero-based index. Default: any free ports. */
  readonly nodePorts?: (index: number) => readonly [http: number, cluster: number]
  /** Receives the nodes' output and the cluster's events. */
  readonly onEvent?: (event: LaunchEvent) => void
  /** Aborting this signal stops the cluster, even during startup. */
  readonly signal?: AbortSignal
}

/** An event of a local cluster. */
export type LaunchEvent =
  /** Emitted when the cluster is ready for calls: after the start, and after each successful reload. */
  | { readonly event: 'ready'; readonly url: string; readonly nodes: readonly LocalNode[] }
  /** One line of a node's output, or a launcher warning. For a warning, `node` is `launcher`. */
  | { readonly event: 'log'; readonly node: string; readonly line: string }
  /** A node's event, such as a crash, restart, breakpoint or injected fault. */
  | { readonly event: 'node'; readonly node: string; readonly message: string }
  /** A reload failed. The last good version keeps running or is restarted. */
  | { readonly event: 'error'; readonly message: string }

/** One node of a local cluster. */
export interface LocalNode {
  /** The node's name: `node-1`, `node-2` and so on. */
  readonly name: string
  /** The process id; undefined while the node is down. */
  readonly pid: number | undefined
  /** The node's state. A killed node stays down until `restart` or a reload. A crashed node restarts automatically. */
  readonly state: 'starting' | 'up' | 'paused' | 'down'
  /** The node's own HTTP URL, once it is up. */
  readonly url: string | undefined
  /** The node's inspector port, if `inspectPort` was set. */
  readonly inspectPort?: number | undefined
}

/** A running cluster of local processes. */
export interface LocalCluster extends AsyncDisposable {
  /** The base URL of the app's routes and `/_troupe/`. Calls go to any running node. */
  readonly url: string
  /** The current nodes. */
  readonly nodes: readonly LocalNode[]
  /**
   * Injects a fault, like `troupe node`. Resolves with the affected node's name, or undefined for `heal` without a
   * node. `add` and `restart` reject with START_FAILED if the node fails to start, or is not up within 30 s.
   */
  fault(
    fault: Fault,
    node?: string,
    options?: {
      /**
       * With `isolate`: no node is evicted until `heal`, a reload, a crash, or a fault without `hold` (except
       * `slow`).
       */
      readonly hold?: boolean
      /** Required with `slow`: the delay of the node's links in each direction, from 1 to 500 ms. It lasts until `heal` or a reload. */
      readonly delay?: Duration | undefined
    },
  ): Promise<string | undefined>
  /** Stops all nodes, and kills those that cannot leave gracefully within 5 seconds. */
  stop(): Promise<void>
}
