import { describe, expect, it } from 'vitest'
import { LinkLiveness } from './link-liveness.ts'

/** How many looks a link lives through, of 100. */
function looks(pulse: LinkLiveness, before: (look: number) => void = () => {}): number {
  for (let look = 0; look < 100; look++) {
    before(look)
    if (!pulse.checkAlive()) return look
  }
  return 100
}

describe('LinkLiveness', () => {
  const pulseOf = (): LinkLiveness => new LinkLiveness({ linkSilenceMs: 10_000 })

  it('considers a link alive while nothing is sent', () => {
    expect(looks(pulseOf())).toBe(100)
  })

  it('considers a link dead when sent messages go unconfirmed for linkSilenceMs', () => {
    const pulse = pulseOf()
    pulse.onSent(1)

    expect(looks(pulse)).toBe(10)
  })

  it('considers a link with a large backlog alive as long as the peer keeps confirming more messages', () => {
    const pulse = pulseOf()
    pulse.onSent(1_000)

    expect(looks(pulse, (look) => look % 9 === 0 && pulse.onAcknowledged(look + 1))).toBe(100)
    expect(pulse.unacknowledgedCount).toBe(900)
  })

  it.each([
    ['the same count as before', 5],
    ['a lower count than before', 4],
    ['a higher count than the messages sent', 11],
  ])('ignores a stale or impossible count of confirmed messages: %s', (_, messages) => {
    const pulse = pulseOf()
    pulse.onSent(10)
    pulse.onAcknowledged(5)

    expect(looks(pulse, () => pulse.onAcknowledged(messages))).toBe(10)
    expect(pulse.unacknowledgedCount).toBe(5)
  })
})
