import { reasonOf } from '@troupe/actor/spi'
import type { Cluster, TlsSettings } from '@troupe/cluster'
import { readFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { TroupeError } from '../errors.ts'

export interface TlsFlags {
  readonly tlsCert?: string
  readonly tlsKey?: string
  readonly tlsCa?: string
}

export async function readTls({
  tlsCert,
  tlsKey,
  tlsCa,
}: TlsFlags): Promise<TlsSettings | undefined> {
  if ((tlsCert ?? tlsKey ?? tlsCa) === undefined) return undefined
  if (!tlsCert || !tlsKey || !tlsCa)
    throw new TroupeError('INVALID_SETTING', 'TLS needs all of --tls-cert, --tls-key and --tls-ca')
  return {
    cert: await read('cert', tlsCert),
    key: await read('key', tlsKey),
    ca: await read('ca', tlsCa),
  }
}

/**
 * Reloads the TLS files when they change. It polls, because Kubernetes updates a mounted Secret by swapping a link,
 * without a file event.
 */
export async function followTls(
  cluster: Cluster,
  flags: TlsFlags,
  initial: TlsSettings,
): Promise<void> {
  const { log } = cluster.system
  let current = initial
  let reported: string | undefined
  for (; !cluster.isShutDown; await sleep(POLL_MS, undefined, { ref: false })) {
    try {
      const next = (await readTls(flags)) as TlsSettings
      if (!isDeepStrictEqual(next, current)) {
        // Wait until the files stop changing: a new certificate with the old CA would break connections.
        await sleep(SETTLE_MS, undefined, { ref: false })
        if (!isDeepStrictEqual(await readTls(flags), next)) continue
        cluster.reloadTls(next)
        current = next
        log.info({}, 'TLS certificates reloaded')
      }
      reported = undefined
    } catch (error) {
      const reason = reasonOf(error)
      if (reason !== reported)
        log.warn(
          { reason },
          'TLS certificates not reloaded; the previous ones stay in use. Fix the files',
        )
      reported = reason
    }
  }
}

function read(flag: string, path: string): Promise<string> {
  return readFile(path, 'utf8').catch(({ code }: NodeJS.ErrnoException) => {
    // Omit the flag's value from the error: it may be the private key.
    throw new TroupeError(
      'INVALID_SETTING',
      `--tls-${flag} must be the path of a readable PEM file (${code})`,
    )
  })
}

const POLL_MS = 2_000
const SETTLE_MS = 500
