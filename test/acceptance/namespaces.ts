import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { networkInterfaces } from 'node:os'

/** A network namespace with one address. */
export interface Host {
  readonly ip: string
  /** The prefix of a command that is to run there. */
  readonly enter: readonly string[]
  readonly device: string
}

/**
 * A bridge in this process's network namespace, and hosts attached to it. The process has to run under
 * `unshare --net --pid`, so that the machine's own network is untouched and everything ends with it.
 */
export function privateNetwork() {
  if (Object.keys(networkInterfaces()).length > 0)
    throw new Error('expected an empty network namespace; run npm run acceptance -- linearizable')
  const hub: Host = { ip: '192.0.2.1', enter: [], device: 'hub' }
  ip(
    hub,
    'link set lo up',
    'link add name hub address 02:00:00:00:00:01 type bridge',
    `addr add ${hub.ip}/24 dev hub`,
    'link set hub up',
  )
  let last = 1
  async function addHost(): Promise<Host> {
    const number = ++last
    const holder = spawn('unshare', ['--net', 'sh', '-c', 'echo; exec sleep infinity'])
    await once(holder.stdout, 'data')
    const host = {
      ip: `192.0.2.${number}`,
      enter: ['nsenter', '--net', `--target=${holder.pid}`],
      device: 'eth0',
    }
    ip(
      hub,
      `link add name port${number} type veth peer name eth0 netns ${holder.pid}`,
      `link set port${number} master hub up`,
    )
    ip(host, 'link set lo up', `addr add ${host.ip}/24 dev eth0`, 'link set eth0 up')
    return host
  }
  /** Another address of the hub, which can be cut separately. */
  function addAlias(): string {
    ip(hub, `addr add 192.0.2.${++last}/24 dev hub`)
    return `192.0.2.${last}`
  }
  return { addHost, addAlias }
}

/** Silently drops packets from `host` to `target`, by sending them to an unused MAC address. Returns the undo. */
export function drop(host: Host, target: string): () => void {
  ip(host, `neigh replace ${target} lladdr 02:00:00:00:00:ff nud permanent dev ${host.device}`)
  return () => ip(host, `neigh del ${target} dev ${host.device}`)
}

function ip({ enter }: Host, ...commands: string[]): void {
  const [program, ...args] = [...enter, 'ip', '-batch', '-']
  execFileSync(program, args, { input: `${commands.join('\n')}\n` })
}
