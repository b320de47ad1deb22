import type { ActorSystem } from '@troupe/actor'
import type { InternalRef, SystemMessage } from '@troupe/actor/spi'
import { describe, expect, it } from 'vitest'
import { RemoteRef } from '../remote/remote-ref.ts'
import { RemoteWatch } from './remote-watch.ts'

const B = { address: 'b:1', uid: 'first' }
const AGAIN = { address: 'b:1', uid: 'second' }
const transport = { system: {} as ActorSystem, tell: () => {}, tellSystem: () => {} }
const remote = (node = B, uid = 1): RemoteRef => new RemoteRef(transport, node, '/user/x', uid)

/** A local actor that writes down the signals it gets. */
function actor(name: string): { readonly ref: InternalRef; readonly heard: string[] } {
  const heard: string[] = []
  const ref = {
    path: `/user/${name}`,
    uid: 1,
    identity: name,
    tellSystem: (message: SystemMessage) => {
      const { path, uid } = message.ref as RemoteRef
      heard.push(`${message.type} ${path}#${uid}`)
    },
  }
  return { ref: ref as unknown as InternalRef, heard }
}

describe('RemoteWatch with local watchers of remote actors', () => {
  it('sends each watcher exactly one DeathNotice when the watched actor terminates', () => {
    const watch = new RemoteWatch()
    const [one, two] = [actor('one'), actor('two')]
    watch.add(one.ref, remote())
    watch.add(two.ref, remote())

    watch.onRemoteTerminated(remote())
    watch.onRemoteTerminated(remote())
    watch.onNodeRemoved(B)

    expect(one.heard).toEqual(['DeathNotice troupe://b:1/user/x#1'])
    expect(two.heard).toEqual(one.heard)
  })

  it('sends no DeathNotice to a watcher that has unwatched', () => {
    const watch = new RemoteWatch()
    const [one, two] = [actor('one'), actor('two')]
    watch.add(one.ref, remote())
    watch.add(two.ref, remote())

    watch.remove(one.ref, remote())
    watch.onRemoteTerminated(remote())

    expect(one.heard).toEqual([])
    expect(two.heard).toHaveLength(1)
  })

  it('sends a DeathNotice for each watched actor of a removed node, and none for other nodes', () => {
    const watch = new RemoteWatch()
    const one = actor('one')
    const elsewhere = remote({ address: 'c:1', uid: 'c' })
    watch.add(one.ref, remote(B, 1))
    watch.add(one.ref, remote(B, 2))
    watch.add(one.ref, elsewhere)

    watch.onNodeRemoved(B)

    expect(one.heard).toEqual([
      'DeathNotice troupe://b:1/user/x#1',
      'DeathNotice troupe://b:1/user/x#2',
    ])
  })

  it('sends a DeathNotice for the actors of a node when a new incarnation starts at its address', () => {
    const watch = new RemoteWatch()
    const one = actor('one')
    watch.add(one.ref, remote(B))
    watch.add(one.ref, remote(AGAIN))

    watch.onNewIncarnation(AGAIN)

    expect(one.heard).toHaveLength(1)
    watch.onNodeRemoved(AGAIN)
    expect(one.heard).toHaveLength(2)
  })
})

describe('RemoteWatch with remote watchers of local actors', () => {
  it('sends Unwatch to the local actor for each watcher on a removed node', () => {
    const watch = new RemoteWatch()
    const target = actor('target')
    watch.addRemoteWatcher(remote(B, 1), target.ref)
    watch.addRemoteWatcher(remote(B, 2), target.ref)

    watch.onNodeRemoved(B)

    expect(target.heard).toEqual([
      'Watch troupe://b:1/user/x#1',
      'Watch troupe://b:1/user/x#2',
      'Unwatch troupe://b:1/user/x#1',
      'Unwatch troupe://b:1/user/x#2',
    ])
  })

  it('forgets a watcher after it unwatches or after the watched actor stops', () => {
    const watch = new RemoteWatch()
    const target = actor('target')
    watch.addRemoteWatcher(remote(B, 1), target.ref)
    watch.addRemoteWatcher(remote(B, 2), target.ref)
    watch.removeRemoteWatcher(remote(B, 1), target.ref)
    watch.onLocalTerminated(remote(B, 2), target.ref)
    target.heard.length = 0

    watch.onNodeRemoved(B)

    expect(target.heard).toEqual([])
  })
})
