import type { Cluster, TlsSettings } from '@troupe/cluster'
import { expect, it, vi } from 'vitest'
import { followTls } from './certificates.ts'

const disk = vi.hoisted(() => ({ versions: [] as Record<string, string>[] }))
vi.mock('node:fs/promises', () => ({ readFile: async (path: string) => disk.versions[0]?.[path] }))
// The next version of the files appears during each wait.
vi.mock('node:timers/promises', () => ({ setTimeout: async () => void disk.versions.shift() }))

it('followTls does not load a new certificate with the old CA while the TLS files are being replaced', async () => {
  const old = { cert: 'old', key: 'old', ca: 'old' }
  const renewed = { cert: 'new', key: 'new', ca: 'new' }
  disk.versions = [{ ...renewed, ca: 'old' }, renewed, renewed, renewed, renewed]
  const loaded: TlsSettings[] = []
  const cluster = {
    system: { log: { info() {}, warn() {} } },
    reloadTls: (tls: TlsSettings) => loaded.push(tls),
    get isShutDown() {
      return disk.versions.length < 2
    },
  }
  const flags = { tlsCert: 'cert', tlsKey: 'key', tlsCa: 'ca' }
  await followTls(cluster as unknown as Cluster, flags, old)

  expect(loaded).toEqual([renewed])
})
