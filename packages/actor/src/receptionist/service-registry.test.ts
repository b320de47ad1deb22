import { describe, expect, it } from 'vitest'
import type { ActorRef } from '../refs/actor-ref.ts'
import { ServiceRegistry } from './service-registry.ts'

/** The registry looks at nothing of a ref but its identity. */
const ref = (identity: string) => ({ identity }) as unknown as ActorRef<never>
const [a, b, s] = [ref('a'), ref('b'), ref('s')]

const listed = (registry: ServiceRegistry, name: string) => {
  const { serviceInstances, allServiceInstances } = registry.listing(name, true)
  return { reachable: serviceInstances, all: allServiceInstances }
}

describe('ServiceRegistry', () => {
  it('lists each registered actor once, even if it registers twice', () => {
    const registry = new ServiceRegistry()

    expect(registry.register('k', a)).toBe(true)
    expect(registry.register('k', b)).toBe(true)
    expect(registry.register('k', ref('a'))).toBe(false)

    expect(listed(registry, 'k')).toEqual({ reachable: [a, b], all: [a, b] })
  })

  it('returns true from deregister only if the actor was registered under that key', () => {
    const registry = new ServiceRegistry()
    registry.register('k', a)

    expect(registry.deregister('k', b)).toBe(false)
    expect(registry.deregister('other', a)).toBe(false)
    expect(registry.deregister('k', a)).toBe(true)
    expect(listed(registry, 'k').all).toEqual([])
  })

  it('removes all registrations and subscriptions of a stopped actor', () => {
    const registry = new ServiceRegistry()
    registry.register('k1', a)
    registry.register('k2', a)
    registry.subscribe('k3', a)
    registry.register('k1', b)

    expect(registry.remove(a)).toEqual(['k1', 'k2'])
    expect(registry.isUsed(a)).toBe(false)
    expect([...registry.subscribers('k3')]).toEqual([])
    expect(listed(registry, 'k1').all).toEqual([b])
  })

  it('retains no keys or refs after all registrations and subscriptions are removed', () => {
    const registry = new ServiceRegistry()
    for (let i = 0; i < 100; i++) {
      registry.register(`k${i}`, a)
      registry.subscribe(`k${i}`, s)
      registry.replaceRemote(`k${i}`, [{ ref: b, isReachable: true }])
      registry.deregister(`k${i}`, a)
      registry.unsubscribe(`k${i}`, s)
      registry.replaceRemote(`k${i}`, [])
    }

    expect(registry.names()).toEqual([])
    expect([a, b, s].map((each) => registry.isUsed(each))).toEqual([false, false, false])
  })

  it('returns true from isUsed until an actor is neither registered nor subscribed', () => {
    const registry = new ServiceRegistry()
    registry.register('k', a)
    registry.subscribe('k', a)

    registry.deregister('k', a)
    expect(registry.isUsed(a)).toBe(true)
    registry.unsubscribe('k', a)
    expect(registry.isUsed(a)).toBe(false)
  })

  it('lists remote services, and includes unreachable services only in allServiceInstances', () => {
    const registry = new ServiceRegistry()
    registry.register('k', a)

    registry.replaceRemote('k', [
      { ref: b, isReachable: true },
      { ref: s, isReachable: false },
    ])

    expect(listed(registry, 'k')).toEqual({ reachable: [a, b], all: [a, b, s] })
    expect(registry.localInstances('k')).toEqual([a])
  })

  it('replaceRemote returns whether the service instances changed, only their reachability changed, or nothing changed', () => {
    const registry = new ServiceRegistry()
    const reachable = (each: ActorRef<never>, isReachable = true) => ({ ref: each, isReachable })

    expect(registry.replaceRemote('k', [reachable(a), reachable(b)])).toBe('Instances')
    expect(registry.replaceRemote('k', [reachable(b), reachable(a)])).toBe('Nothing')
    expect(registry.replaceRemote('k', [reachable(a), reachable(b, false)])).toBe('Reachability')
    expect(registry.replaceRemote('k', [reachable(a, false), reachable(s)])).toBe('Instances')
    expect(registry.replaceRemote('k', [reachable(b), reachable(s, false)])).toBe('Instances')
    expect(registry.replaceRemote('k', [reachable(s)])).toBe('Instances')
    expect(registry.replaceRemote('none', [])).toBe('Nothing')
  })

  it('reuses the same array for listings until the registrations change', () => {
    const registry = new ServiceRegistry()
    registry.register('k', a)
    const before = registry.listing('k', true)

    expect(registry.listing('k', false).serviceInstances).toBe(before.serviceInstances)
    registry.register('k', b)
    expect(registry.listing('k', true).serviceInstances).toEqual([a, b])
    expect(before.serviceInstances).toEqual([a])
  })
})
