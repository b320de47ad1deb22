import { describe, expect, it } from 'vitest'
import { defaultConfig, parseArguments } from './config.ts'

describe("the ad counter's parseArguments", () => {
  it('returns the default configuration when there are no arguments', () => {
    expect(parseArguments([])).toEqual({ type: 'Run', config: defaultConfig })
    expect(defaultConfig).toMatchObject({ ads: 5, clients: 5, limit: 5, requests: 50 })
  })

  it('accepts a number after a space or an equals sign', () => {
    expect(parseArguments(['--limit', '7', '--seed=9', '--json'])).toEqual({
      type: 'Run',
      config: { ...defaultConfig, limit: 7, seed: 9, json: true },
    })
  })

  it('returns Help for --help, even with other arguments', () => {
    expect(parseArguments(['--limit', '7', '--help'])).toEqual({ type: 'Help' })
  })

  it.each([
    [['--colour'], 'Unknown argument --colour; see --help.'],
    [['clients'], 'Unknown argument clients; see --help.'],
    [['--json=1'], 'Unknown argument --json=1; see --help.'],
    [['--ads', '0'], '--ads takes a whole number from 1 to 1000, got 0.'],
    [['--ads', 'many'], '--ads takes a whole number from 1 to 1000, got many.'],
    [['--ads'], '--ads takes a whole number from 1 to 1000, got nothing.'],
    [['--pause='], '--pause takes a whole number from 0 to 10000, got .'],
    [['--requests', '1.5'], '--requests takes a whole number from 1 to 100000, got 1.5.'],
  ])('rejects invalid arguments with a one-sentence reason: %j', (args, reason) => {
    expect(parseArguments(args)).toEqual({ type: 'Refused', reason })
  })
})
