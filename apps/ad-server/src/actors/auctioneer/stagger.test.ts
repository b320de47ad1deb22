import { expect, it } from 'vitest'
import { staggerMs } from './stagger.ts'

it.each([
  ['site-N', (i: number) => `site-${i}`],
  ['NAME-N', (i: number) => `${['news', 'recipes', 'travel', 'games'][i % 4]}-${i >> 2}`],
])(
  'staggerMs spreads 400 sites roughly evenly over the auction interval (site ids like %s)',
  (_, idOf) => {
    const windows = Array.from({ length: 15 }, () => 0)
    for (let i = 0; i < 400; i++) windows[Math.floor(staggerMs(idOf(i), 300_000) / 20_000)]!++

    expect(windows).toHaveLength(15)
    expect(Math.min(...windows)).toBeGreaterThan(12)
    expect(Math.max(...windows)).toBeLessThan(42)
  },
)
