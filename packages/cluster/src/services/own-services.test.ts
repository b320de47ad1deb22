import type { ActorRef, Logger } from '@troupe/actor'
import * as fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { FORGOTTEN_MAX, KnownServices, type ServiceInstance } from './known-services.ts'
import { INSTANCES_MAX, NAME_LENGTH_MAX } from './messages.ts'
import { OwnServices } from './own-services.ts'

const self = { address: 'a:1', uid: 'A' }
const instanceOf = (uid: number): ServiceInstance => ({ path: `/user/${uid}`, uid })

function fixture() {
  const warn = vi.fn<() => void>()
  const own = new OwnServices({ warn } as unknown as Logger)
  const known = new KnownServices(self)
  const published: number[] = []
  const refOf = (uid: number) =>
    ({
      ...instanceOf(uid),
      identity: uid,
      publish: () => published.push(uid),
    }) as unknown as ActorRef<never>
  function change(name: string, added: number[], removed: number[] = []): void {
    const refs = { added: added.map(refOf), removed: removed.map(refOf) }
    known.setLocalInstances(name, own.apply({ type: 'LocalServices', name, ...refs }))
  }
  const sent = () =>
    known.ownDeltasSince(0).flatMap(({ services }) => services.flatMap((each) => each.instances))
  return { known, change, sent, published, warn }
}

describe('OwnServices', () => {
  it('leads to the same deltas as a complete list for each change, and later changes leave those as they were', async () => {
    const steps = fc.array(fc.tuple(fc.constantFrom('bank', 'shop'), fc.nat({ max: 3 })), {
      size: 'medium',
    })

    await fc.assert(
      fc.asyncProperty(steps, async (all) => {
        const { known, change } = fixture()
        const plain = new KnownServices(self)
        const lists = { bank: new Set<number>(), shop: new Set<number>() }
        const [actual, expected]: [unknown[], unknown[]] = [[], []]
        for (const [version, [name, uid]] of all.entries()) {
          if (lists[name].delete(uid)) change(name, [], [uid])
          else {
            lists[name].add(uid)
            change(name, [uid])
          }
          plain.setLocalInstances(name, Array.from(lists[name], instanceOf))
          actual.push(known.ownDeltasSince(0), known.ownDeltasSince(version))
          expected.push(plain.ownDeltasSince(0), plain.ownDeltasSince(version))
        }
        expect(actual).toEqual(expected)
      }),
      { seed: 1, numRuns: 50 },
    )
  })

  it('publishes each ref once, when it is added', () => {
    const { change, published } = fixture()
    for (const uid of [1, 2, 3]) change('bank', [uid])
    change('bank', [4], [2])

    expect(published).toEqual([1, 2, 3, 4])
  })

  it('offers the first INSTANCES_MAX actors with a warning, and the next one once there is room', () => {
    const { change, sent, warn } = fixture()
    const uids = Array.from({ length: INSTANCES_MAX + 1 }, (_, uid) => uid)
    for (const uid of uids) change('bank', [uid])
    expect(sent()).toEqual(uids.slice(0, -1).map(instanceOf))

    change('bank', [], [0])

    expect(sent()).toEqual(uids.slice(1).map(instanceOf))
    expect(warn).toHaveBeenCalledOnce()
  })

  it('neither publishes nor offers an actor whose service name is too long', () => {
    const { change, known, published, warn } = fixture()
    change('x'.repeat(NAME_LENGTH_MAX + 1), [1])

    expect([known.ownVersion, published]).toEqual([0, []])
    expect(warn).toHaveBeenCalledOnce()
  })

  it('lets KnownServices prune the names that have lost their actors', () => {
    const { change, known } = fixture()
    for (let i = 0; i <= FORGOTTEN_MAX; i++) {
      change(`name ${i}`, [1])
      change(`name ${i}`, [], [1])
    }

    expect(known.ownDeltasSince(1)).toMatchObject([{ from: 0, services: [] }])
  })
})
