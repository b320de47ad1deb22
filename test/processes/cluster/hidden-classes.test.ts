// Checks how messages are built, in processes of their own. A wrong generation or hidden class halves a path's speed.
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'

async function run(program: string): Promise<unknown> {
  // V8 pretenures only while the young generation has its full size.
  const flags = '--allow-natives-syntax --expose-gc --min-semi-space-size=1 --max-semi-space-size=1'
  const args = [...flags.split(' '), '--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: root })
  return JSON.parse(stdout)
}

it("PayloadCodec keeps allocating decoded messages in V8's young generation, even after a burst of long-lived messages", async () => {
  const program = `
    import { PayloadCodec } from './packages/cluster/dist/serialization/payload-codec.js'
    const [sender, receiver] = [new PayloadCodec({}), new PayloadCodec({})]
    const bytes = sender.pack({ type: 'Order', short: [1], long: [1, 2, 3, 4, 5] }).slice()
    receiver.addPeerRecords(sender.takeNewRecords())
    const mailbox = []
    for (let i = 0; i < 2_000; i++) {
      mailbox.push(receiver.unpack(bytes))
      if (i % 200 === 0) gc({ type: 'minor' })
    }
    const young = [0, 0, 0]
    for (let i = 0; i < 300_000; i++) {
      const message = receiver.unpack(bytes)
      young[0] += %InYoungGeneration(message)
      young[1] += %InYoungGeneration(message.short)
      young[2] += %InYoungGeneration(message.long)
    }
    console.log(JSON.stringify(young.map((count) => Math.round(count / 3_000))))`
  expect(await run(program)).toEqual([100, 100, 100])
})

it('PayloadCodec decodes a field named constructor while Object.prototype is frozen', async () => {
  const program = `
    import { PayloadCodec } from './packages/cluster/dist/serialization/payload-codec.js'
    const [sender, receiver] = [new PayloadCodec({}), new PayloadCodec({})]
    const bytes = sender.pack({ constructor: 'Ferrari' }).slice()
    receiver.addPeerRecords(sender.takeNewRecords())
    Object.freeze(Object.prototype)
    console.log(JSON.stringify(Array.from({ length: 20 }, () => receiver.unpack(bytes).constructor)))`
  expect(await run(program)).toEqual(Array.from({ length: 20 }, () => 'Ferrari'))
})

it('request() gives messages with the same fields the same V8 hidden class', async () => {
  const program = `
    import { ActorSystem, Behaviors, request } from '@troupe/actor'
    const system = ActorSystem.create(Behaviors.empty, 'shop')
    let [last, changes] = [undefined, 0]
    const prices = system.systemActorOf(Behaviors.handle({
      Price(message) {
        if (last !== undefined && !%HaveSameMap(last, message)) changes++
        last = message
      },
    }), 'prices')
    for (let count = 0; count < 1_000; count++) await request(prices, { type: 'Price', count })
    for (let count = 0; count < 1_000; count++) await request(prices, { type: 'Price', count }, { attempts: 2 })
    console.log(changes)
    await system.terminate()`
  expect(await run(program)).toBe(0)
})
