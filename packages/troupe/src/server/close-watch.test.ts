import { EventEmitter } from 'node:events'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it, onTestFinished } from 'vitest'
import { Timers } from '../timers.ts'
import { CloseWatch } from './close-watch.ts'

function watched(listening = true) {
  const kit = ActorTestKit.create()
  onTestFinished(() => kit.shutdown())
  const [server, socket] = [{ listening }, new EventEmitter()]
  const watch = new CloseWatch(kit.system, new Timers(kit.system), server, '/_troupe/live')
  watch.add(socket)
  async function warningsAfter(seconds: number) {
    for (let i = 0; i < seconds; i++) {
      await kit.clock.advance(1_000)
      await kit.settle()
    }
    return kit.logs.records.filter(({ phrase }) => phrase.startsWith('HTTP server is closing'))
  }
  return { kit, server, socket, watch, warningsAfter }
}

describe('CloseWatch', () => {
  it('warns once when the server has been closing for 5 s', async () => {
    const { server, watch, warningsAfter } = watched()
    watch.add(new EventEmitter())
    expect(await warningsAfter(60)).toEqual([])

    server.listening = false

    expect(await warningsAfter(5)).toEqual([])
    expect(await warningsAfter(1)).toMatchObject([
      { level: 'warn', fields: { path: '/_troupe/live', sockets: 2 } },
    ])
    expect(await warningsAfter(60)).toHaveLength(1)
  })

  it('does not warn if the last socket closes in time', async () => {
    const { server, socket, warningsAfter } = watched()
    server.listening = false
    await warningsAfter(4)

    socket.emit('close')

    expect(await warningsAfter(10)).toEqual([])
  })

  it('starts counting again when the server listens again', async () => {
    const { server, warningsAfter } = watched()

    for (const listening of [false, true, false]) {
      server.listening = listening
      expect(await warningsAfter(4)).toEqual([])
    }
  })

  it('does not warn while the node stops', async () => {
    const { kit, server, warningsAfter } = watched()
    let finish = (): void => {}
    const blocked = new Promise<void>((resolve) => (finish = resolve))
    server.listening = false
    await warningsAfter(4)
    kit.system.coordinatedShutdown.addTask('service-unbind', 'slow', () => blocked)

    void kit.system.terminate()

    expect(await warningsAfter(3)).toEqual([])
    finish()
  })

  it('does not warn for a server that has never listened', async () => {
    expect(await watched(false).warningsAfter(10)).toEqual([])
  })
})
