import { onTestFinished, vi } from 'vitest'
import { identityOf } from '../../packages/cluster/src/security/identity.ts'

const original = await vi.importActual<{ identityOf: typeof identityOf }>(
  '../../packages/cluster/src/security/identity.ts',
)

/**
 * Changes the feature bits that nodes offer, if they start during the current test. `name` is the node's host. The test
 * file must mock `identity.ts` with `spy: true`.
 */
export function changeOfferedFeatures(change: (name: string, features: number) => number): void {
  const spy = vi.mocked(identityOf).mockImplementation((...parameters) => {
    const identity = original.identityOf(...parameters)
    const [name = ''] = identity.self.address.split(':')
    return {
      ...identity,
      get features() {
        return change(name, identity.features)
      },
    }
  })
  onTestFinished(() => void spy.mockReset())
}
