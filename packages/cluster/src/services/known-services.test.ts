import { describe, expect, it, vi } from 'vitest'
import type { UniqueAddress } from '../node-address.ts'
import {
  FORGOTTEN_MAX,
  KnownServices,
  PART_WEIGHT,
  type ServiceInstance,
} from './known-services.ts'

const a: UniqueAddress = { address: 'a:1', uid: 'A' }
const b: UniqueAddress = { address: 'b:1', uid: 'B' }
const c: UniqueAddress = { address: 'c:1', uid: 'C' }
const actor = (path: string): ServiceInstance => ({ path, uid: 1 })

/** What `node` knows, in a cluster of these. */
function knownBy(
  node: UniqueAddress,
  members: readonly UniqueAddress[] = [a, b, c],
): KnownServices {
  const known = new KnownServices(node)
  for (const member of members) known.onMemberChanged(member, true)
  return known
}

/** `to` asks `from` (who is `by`) for what it lacks. Returns the names that changed. */
function sync(from: KnownServices, by: UniqueAddress, to: KnownServices): readonly string[] {
  return from.deltasMissingFrom(to.versions()).flatMap((delta) => to.applyDelta(by, delta))
}

function listed(known: KnownServices, name: string): string {
  return known
    .remoteInstances(name)
    .map(({ node, path, isReachable }) => `${node.uid}${path}${isReachable ? '' : '?'}`)
    .join(' ')
}

describe('KnownServices', () => {
  it('lists the local instances once for a delta, however often they have changed', () => {
    const one = knownBy(a)
    const list = vi.fn<() => Iterator<ServiceInstance>>(() => [actor('/user/x')].values())
    for (let i = 0; i < 100; i++)
      one.setLocalInstances('bank', { length: 1, [Symbol.iterator]: list })

    expect(one.ownDeltasSince(0)).toMatchObject([
      { to: 100, services: [{ instances: [actor('/user/x')] }] },
    ])
    expect(list).toHaveBeenCalledOnce()
  })

  it('propagates the registration and removal of a service, also through a third node', () => {
    const [one, two, three] = [knownBy(a), knownBy(b), knownBy(c)]
    one.setLocalInstances('bank', [actor('/user/x'), actor('/user/y')])

    expect(sync(one, a, two)).toEqual(['bank'])
    sync(two, b, three)
    expect(listed(three, 'bank')).toBe('A/user/x A/user/y')
    expect(three.digest).toEqual(one.digest)
    expect(sync(two, b, three)).toEqual([])

    one.setLocalInstances('bank', [])
    sync(one, a, three)
    // What the one who is behind says about it changes nothing.
    sync(two, b, three)
    expect(listed(three, 'bank')).toBe('')
    expect(sync(three, c, two)).toEqual(['bank'])
    expect(listed(two, 'bank')).toBe('')
  })

  it("does not overwrite a node's own services with an outdated copy from a peer", () => {
    const [one, two] = [knownBy(a), knownBy(b)]
    one.setLocalInstances('bank', [actor('/user/x')])
    sync(one, a, two)
    one.setLocalInstances('bank', [actor('/user/y')])

    sync(two, b, one)

    expect(one.ownDeltasSince(0)[0]?.services[0]?.instances).toEqual([actor('/user/y')])
  })

  it('drops the services of a removed node, and does not restore them from gossip', () => {
    const [one, two, three] = [knownBy(a), knownBy(b), knownBy(c)]
    one.setLocalInstances('bank', [actor('/user/x')])
    sync(one, a, two)
    sync(one, a, three)

    expect(two.onMemberRemoved(a)).toEqual(['bank'])
    expect(sync(three, c, two)).toEqual([])
    expect(listed(two, 'bank')).toBe('')
    expect(two.isBehind(three.versions())).toBe(false)
  })

  it('keeps only the services of the new incarnation after a node is replaced at the same address', () => {
    const again: UniqueAddress = { address: a.address, uid: 'A2' }
    const [one, two] = [knownBy(again, [again, b]), knownBy(b, [a, again])]
    const before = knownBy(a)
    before.setLocalInstances('bank', [actor('/user/old')])
    before.setLocalInstances('shop', [actor('/user/old')])
    sync(before, a, two)
    one.setLocalInstances('bank', [actor('/user/new')])
    sync(one, again, two)
    two.onMemberRemoved(a)

    expect(listed(two, 'bank')).toBe('A2/user/new')
    expect(listed(two, 'shop')).toBe('')
  })

  it('marks the service instances of a node as unreachable while the node is unreachable', () => {
    const [one, two] = [knownBy(a), knownBy(b)]
    one.setLocalInstances('bank', [actor('/user/x')])
    sync(one, a, two)

    expect(two.onMemberChanged(a, false)).toEqual(['bank'])
    expect(listed(two, 'bank')).toBe('A/user/x?')
    expect(two.onMemberChanged(a, false)).toEqual([])
    expect(two.onMemberChanged(a, true)).toEqual(['bank'])
    expect(listed(two, 'bank')).toBe('A/user/x')
  })

  it('ignores deltas that follow a lost delta, and catches up in the next sync', () => {
    const [one, two] = [knownBy(a), knownBy(b)]
    one.setLocalInstances('bank', [actor('/user/x')])
    const lost = one.ownVersion
    one.setLocalInstances('shop', [actor('/user/x')])
    const [second] = one.ownDeltasSince(lost)
    one.setLocalInstances('bar', [actor('/user/x')])
    const [third] = one.ownDeltasSince(2)

    for (const delta of [second, third]) {
      if (delta !== undefined) expect(two.applyDelta(a, delta)).toEqual([])
    }
    expect(two.isBehind(one.versions())).toBe(true)
    sync(one, a, two)
    expect(['bank', 'shop', 'bar'].map((name) => listed(two, name))).toEqual(
      Array.from({ length: 3 }, () => 'A/user/x'),
    )
  })

  it('splits a large delta into parts, and applies it only when the last part arrives', () => {
    const [one, two] = [knownBy(a), knownBy(b)]
    const names = Array.from({ length: 2 * PART_WEIGHT }, (_, i) => `name ${i}`)
    for (const name of names) one.setLocalInstances(name, [actor('/user/x')])
    const parts = one.deltasMissingFrom([])
    expect(parts.length).toBeGreaterThan(3)

    for (const part of parts.slice(0, -1)) expect(two.applyDelta(a, part)).toEqual([])
    expect(listed(two, 'name 0')).toBe('')
    const last = parts.at(-1)
    if (last !== undefined) expect(two.applyDelta(a, last)).toEqual(names)
    expect(two.digest).toEqual(one.digest)
  })

  it('limits how many removed services it remembers, yet a peer that is far behind still drops a removed service', () => {
    const [one, two] = [knownBy(a), knownBy(b)]
    one.setLocalInstances('early', [actor('/user/x')])
    one.setLocalInstances('steady', [actor('/user/x')])
    sync(one, a, two)
    one.setLocalInstances('early', [])
    for (let i = 0; i < 2 * FORGOTTEN_MAX; i++) {
      one.setLocalInstances(`name ${i}`, [actor('/user/x')])
      one.setLocalInstances(`name ${i}`, [])
    }

    const parts = one.deltasMissingFrom(two.versions())
    const services = parts.flatMap((part) => part.services)
    expect(services.length).toBeLessThan(FORGOTTEN_MAX + 10)
    for (const part of parts) two.applyDelta(a, part)
    expect(listed(two, 'early')).toBe('')
    expect(listed(two, 'steady')).toBe('A/user/x')
    expect(two.digest).toEqual(one.digest)
  })
})
