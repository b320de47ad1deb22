import { inspect } from 'node:util'
import { Behaviors } from '@troupe/actor'
import { BehaviorTestKit, TestInbox } from '@troupe/testkit'
import { describe, expect, it, vi } from 'vitest'

function printable() {
  const format = vi.fn<() => string>(() => 'Order')
  class Order {
    [inspect.custom](): string {
      return format()
    }
  }
  return { order: new Order(), format }
}

describe('an expectation of a behavior test', () => {
  it('formats the expected message only if it fails', () => {
    const { order, format } = printable()
    const inbox = TestInbox.create<unknown>()
    inbox.ref.tell(order)

    inbox.expectMessage(order)
    expect(format).not.toHaveBeenCalled()
    expect(() => inbox.expectMessage(order)).toThrow('expected Order')
  })

  it('formats the expected effect only if it fails', () => {
    const { order, format } = printable()
    const kit = BehaviorTestKit.create(
      Behaviors.setup<unknown>(({ timers }) => {
        timers.startSingleTimer('key', order, 1_000)
        return Behaviors.ignore
      }),
    )
    const expectTimer = () => kit.expectEffect({ type: 'TimerScheduled', message: order })

    expectTimer()
    expect(format).not.toHaveBeenCalled()
    expect(expectTimer).toThrow('message: Order')
  })
})
