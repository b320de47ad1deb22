import { type Behavior, Behaviors, SupervisorStrategy } from '@troupe/actor'
import { gated, type Gatekeeper } from '@troupe/actor/spi'
import { ActorTestKit } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

/** Keeps messages while it is closed, and hands them over when it opens. */
class Door implements Gatekeeper<string> {
  isOpen = true
  #waiting: (() => void)[] = []

  letsPass(): boolean {
    return this.isOpen
  }

  readonly keep: Gatekeeper<string>['keep'] = (message, _context, receive) =>
    new Promise((resolve) => this.#waiting.push(() => resolve(receive(message))))

  open(): void {
    this.isOpen = true
    for (const each of this.#waiting.splice(0)) each()
  }
}

/** Says how many messages came before, through a new behavior each time. */
function counting(notes: string[], before = 0): Behavior<string> {
  return Behaviors.receive((message) => {
    if (message === 'FAIL') throw new Error('as told')
    notes.push(`${message} ${before}`)
    return counting(notes, before + 1)
  })
}

describe("a Gatekeeper in front of an actor's behavior", () => {
  it('holds messages back while it is closed, and passes them in order to the current behavior when it opens', async () => {
    await using kit = ActorTestKit.create()
    const [door, notes] = [new Door(), [] as string[]]
    const ref = kit.spawn(gated(counting(notes), door))
    for (const message of ['a', 'b']) ref.tell(message)
    await kit.settle()

    door.isOpen = false
    for (const message of ['c', 'd']) ref.tell(message)
    await kit.settle()
    expect(notes).toEqual(['a 0', 'b 1'])
    door.open()
    await kit.settle()

    expect(notes).toEqual(['a 0', 'b 1', 'c 2', 'd 3'])
  })

  it('survives restarts, and also holds back receive timeout messages while it is closed', async () => {
    await using kit = ActorTestKit.create()
    const [door, notes] = [new Door(), [] as string[]]
    const watched = Behaviors.setup<string>((context) => {
      context.setReceiveTimeout(1_000, 'silence')
      return Behaviors.transformMessages(counting(notes), (text: string) => text.toUpperCase())
    })
    const restarting = Behaviors.supervise(watched).onFailure(SupervisorStrategy.restart())
    const ref = kit.spawn(gated(restarting, door))
    for (const message of ['a', 'fail', 'b']) ref.tell(message)
    await kit.settle()

    door.isOpen = false
    await kit.clock.advance(1_500)
    ref.tell('c')
    await kit.settle()
    expect(notes).toEqual(['A 0', 'B 0'])
    door.open()
    await kit.settle()

    expect(notes).toEqual(['A 0', 'B 0', 'SILENCE 1', 'C 2'])
  })

  it('still holds messages back after the behavior has set and cancelled a receive timeout', async () => {
    await using kit = ActorTestKit.create()
    const [door, notes] = [new Door(), [] as string[]]
    const patient = Behaviors.receive<string>((message, context) => {
      notes.push(message)
      if (message === 'wait') context.setReceiveTimeout(1_000, 'silence')
      else context.cancelReceiveTimeout()
      return Behaviors.same
    })
    const ref = kit.spawn(gated(patient, door))
    ref.tell('wait')
    await kit.clock.advance(1_500)
    expect(notes).toEqual(['wait', 'silence'])

    door.isOpen = false
    ref.tell('kept')
    await kit.settle()
    expect(notes).toEqual(['wait', 'silence'])
    door.open()
    await kit.settle()

    expect(notes).toEqual(['wait', 'silence', 'kept'])
  })
})
