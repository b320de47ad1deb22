import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process'

/**
 * A net of its own for some processes: nothing but loopback, with an address for each node, and a
 * firewall that cuts them off from each other. Needs no root where the host lets users have namespaces
 * of their own; nothing of the host is touched.
 */
export class PrivateNet {
  readonly #holder: ChildProcess

  private constructor(holder: ChildProcess) {
    this.#holder = holder
  }

  /** Why there can be none here; undefined when there can. */
  static get obstacle(): string | undefined {
    if (process.platform !== 'linux') return 'namespaces are there on Linux only'
    const trial = `ip link set lo up && ${TABLE.map((rule) => `nft '${rule}'`).join(' && ')}`
    const { status, stderr, error } = spawnSync('unshare', ['-Urn', 'sh', '-c', trial], {
      encoding: 'utf8',
    })
    if (status === 0) return undefined
    const reason = (error?.message ?? stderr).trim().split('\n')[0]
    return `no net of its own (needs unshare, iproute2 and nftables): ${reason}`
  }

  static async open(): Promise<PrivateNet> {
    // It lives as long as we do: `cat` ends with its input.
    const setUp = `ip link set lo up && echo ready && exec cat`
    const holder = spawn('unshare', ['-Urn', 'sh', '-c', setUp], {
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    await new Promise((resolve) => holder.stdout.once('data', resolve))
    const net = new PrivateNet(holder)
    for (const rule of TABLE) net.#nft(rule)
    return net
  }

  /** Options of `fork` that start a Node process with `args` in here. */
  inside(args: readonly string[]): { readonly execPath: string; readonly execArgv: string[] } {
    return { execPath: 'nsenter', execArgv: [...this.#entrance, process.execPath, ...args] }
  }

  /** Nothing gets from `from` to `to` any more; the way back is left as it is. */
  cutOneWay(from: string, to: string): void {
    this.#nft(`add rule inet troupe input ip saddr ${from} ip daddr ${to} drop`)
  }

  cut(a: string, b: string): void {
    this.cutOneWay(a, b)
    this.cutOneWay(b, a)
  }

  /** So much of what is sent gets lost: 0.2 is every fifth packet. */
  lose(share: number): void {
    this.#nft(`add rule inet troupe input numgen random mod 100 < ${Math.round(100 * share)} drop`)
  }

  /** Whatever is sent is answered with a reset of its connection. */
  reset(): void {
    this.#nft('add rule inet troupe input meta l4proto tcp reject with tcp reset')
  }

  /** Everything gets through again. */
  heal(): void {
    this.#nft('flush chain inet troupe input')
  }

  close(): void {
    this.#holder.stdin?.end()
  }

  get #entrance(): readonly string[] {
    return ['-t', `${this.#holder.pid}`, '-U', '-n', '--preserve-credentials']
  }

  #nft(rule: string): void {
    execFileSync('nsenter', [...this.#entrance, 'nft', ...rule.split(' ')])
  }
}

const TABLE = [
  'add table inet troupe',
  'add chain inet troupe input { type filter hook input priority 0 ; }',
]
