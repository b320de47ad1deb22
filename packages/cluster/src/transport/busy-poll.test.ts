import { describe, expect, it } from 'vitest'
import { BusyPoll } from './busy-poll.ts'

describe('BusyPoll', () => {
  it('starts polling for the next reply after five quick replies', () => {
    const loop = new Loop()
    for (let i = 0; i < 5; i++) loop.exchange({ answerAfterMs: 0.05 })
    expect(loop.turns).toBe(0)
    loop.exchange({ answerAfterMs: 0.05 })
    expect(loop.turns).toBe(5)
  })

  it('stops polling after a slow reply, and resumes after five more quick replies', () => {
    const loop = new Loop()
    for (let i = 0; i < 5; i++) loop.exchange({ answerAfterMs: 0.05 })
    loop.exchange({ answerAfterMs: 50 })
    expect(loop.turns).toBe(10)
    for (let i = 0; i < 5; i++) loop.exchange({ answerAfterMs: 0.05 })
    expect(loop.turns).toBe(10)
    loop.exchange({ answerAfterMs: 0.05 })
    expect(loop.turns).toBe(15)
  })

  it('does not poll while several frames are in flight', () => {
    const loop = new Loop()
    for (let i = 0; i < 100; i++) {
      loop.poll.onFrameSent()
      loop.poll.onFrameSent()
      loop.pass(0.05)
      loop.poll.onFrameReceived()
    }
    expect(loop.turns).toBe(0)
  })
})

/** An event loop of which each turn takes 0.01 ms, while somebody wants another one. */
class Loop {
  turns = 0
  readonly poll: BusyPoll
  #nowMs = 0
  #next: (() => void) | undefined

  constructor() {
    const clock = { monotonicMs: () => this.#nowMs, wallMs: () => 0 }
    const afterIo = (turn: () => void): void => void (this.#next = turn)
    const executor = { afterIo, soon: afterIo, soonFor: () => Promise.resolve() }
    this.poll = new BusyPoll(0.1, { clock, executor })
  }

  exchange({ answerAfterMs }: { readonly answerAfterMs: number }): void {
    this.poll.onFrameSent()
    this.pass(answerAfterMs)
    this.poll.onFrameReceived()
  }

  pass(ms: number): void {
    const end = this.#nowMs + ms
    while (this.#next !== undefined && this.#nowMs < end - 1e-9) {
      const turn = this.#next
      this.#next = undefined
      this.#nowMs += 0.01
      this.turns++
      turn()
    }
    this.#nowMs = end
  }
}
