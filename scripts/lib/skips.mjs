// The tests that may skip themselves in CI. A missing program is no excuse, because `.ci/run` installs them all.
import { spawnSync } from 'node:child_process'
import { networkInterfaces } from 'node:os'

const succeeds = (command, ...args) => spawnSync(command, args).status === 0

/** What no installation can give a host, and the tests that need it. */
export const NEEDS = [
  {
    tests: [/\/coordination\/folder-store\.test\.ts > FolderRecords\.swap on Windows /],
    isMet: () => process.platform === 'win32',
  },
  {
    tests: [/\/dual-stack\.test\.ts > a node that advertises IPv6 > /],
    isMet: () =>
      Object.values(networkInterfaces()).some((all) =>
        all?.some(({ address }) => address === '::1'),
      ),
  },
  {
    // Docker forbids user namespaces by default.
    tests: [/\/(durable-keys|persistent-state)\.long\.test\.ts > .* while the disk is full/],
    isMet: () => succeeds('unshare', '-Urm', 'true'),
  },
  {
    tests: [/\/container-folder\.long\.test\.ts > .* with the same process ID/],
    isMet: () => succeeds('unshare', '-Urpf', 'true'),
  },
  {
    tests: [
      /\/private-net\.long\.test\.ts > /,
      /\/troupe-start\.long\.test\.ts > .* on an IPv6-only network/,
    ],
    // The kernel may also lack nftables.
    isMet: () =>
      succeeds(
        'unshare',
        '-Urn',
        'nft',
        'add table inet trial; add chain inet trial input { type filter hook input priority 0 ; }',
      ),
  },
  {
    tests: [/\/real-network\.long\.test\.ts > /],
    isMet: () => process.getuid?.() === 0,
  },
]

/** Those of the skipped tests, each as `FILE > NAME`, that this host should have run. */
export function unexcused(skips, needs = NEEDS) {
  return skips.filter(
    (skip) => !needs.some(({ tests, isMet }) => tests.some((test) => test.test(skip)) && !isMet()),
  )
}
