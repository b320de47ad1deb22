import type { ActorSystem } from '@troupe/actor'
import type { GCounter } from '@troupe/crdt'
import { afterAll, expect, it, vi } from 'vitest'

const systems: ActorSystem[] = []
afterAll(() => Promise.all(systems.map((system) => system.terminate())))

/** Packages with classes of their own, as duplicates in node_modules and bundles bring them; and a link. */
async function copyOfPackages() {
  vi.resetModules()
  const { ActorSystem, Behaviors } = await import('@troupe/actor')
  const { GCounter } = await import('@troupe/crdt')
  const { DeadRef, RemoteRef } = await import('../remote/remote-ref.ts')
  const { PayloadCodec } = await import('./payload-codec.ts')
  const system = ActorSystem.create(Behaviors.empty, 'test')
  systems.push(system)
  const transport = { system, tell: () => {}, tellSystem: () => {} }
  const codec = (self: string, peer: string) =>
    new PayloadCodec({
      system,
      self: { address: `${self}:1`, uid: self },
      peer: { address: `${peer}:1`, uid: peer },
      local: (path, uid) => new DeadRef(system, path, uid),
      remote: (node, path, uid) => new RemoteRef(transport, node, path, uid),
    })
  const [sender, receiver] = [codec('a', 'b'), codec('b', 'a')]
  const counter = GCounter.create({
    id: 'replica',
    stamp: () => ({ wallMs: 0, counter: 0, replica: 'replica' }),
    observe: () => true,
  })
  counter.increment(3)
  return {
    RemoteRef,
    GCounter,
    /** A message of more than one level: the general way. */
    message: { inside: { ref: system, counter } },
    cross: (message: unknown) => {
      const bytes = sender.pack(message).slice()
      receiver.addPeerRecords(sender.takeNewRecords()?.slice() ?? Uint8Array.of(0))
      return receiver.unpack(bytes) as { inside: { ref: unknown; counter: GCounter } }
    },
  }
}

it('with two copies of the packages loaded, each PayloadCodec decodes refs and CRDTs into the classes of its own copy', async () => {
  const copies = [await copyOfPackages(), await copyOfPackages()]

  for (const { cross, message, RemoteRef, GCounter } of copies) {
    const { ref, counter } = cross(message).inside

    expect(ref).toBeInstanceOf(RemoteRef)
    expect(counter).toBeInstanceOf(GCounter)
    expect(counter.value).toBe(3)
  }
})

it("PayloadCodec decodes refs and CRDTs created by a second loaded copy of the packages into its own copy's classes", async () => {
  const { message } = await copyOfPackages()
  const { cross, RemoteRef, GCounter } = await copyOfPackages()

  const { ref, counter } = cross(message).inside

  expect(ref).toBeInstanceOf(RemoteRef)
  expect(counter).toBeInstanceOf(GCounter)
  expect(counter.value).toBe(3)
})
