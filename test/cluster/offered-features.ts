import { onTestFinished, vi } from 'vitest'
import * as identities from '../../packages/cluster/src/security/identity.ts'

/** Changes the feature bits that nodes offer, if they start during the current test. `name` is the node's host. */
export function changeOfferedFeatures(change: (name: string, features: number) => number): void {
  const { identityOf } = identities
  const spy = vi.spyOn(identities, 'identityOf').mockImplementation((...parameters) => {
    const identity = identityOf(...parameters)
    const [name = ''] = identity.self.address.split(':')
    return { ...identity, features: change(name, identity.features) }
  })
  onTestFinished(() => spy.mockRestore())
}
