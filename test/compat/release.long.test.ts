import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Codec, decode, encode } from '@troupe/crdt/wire'
import { readReplay, runSimulation } from '@troupe/testkit/simulation'
import { describe, expect, it } from 'vitest'
import { BeaconTokens } from '../../apps/ad-server/src/http/beacon-token.ts'
import { replicaIdOf, toClient, toNode } from '../../packages/troupe/src/edge/protocol.ts'
import { root } from '../repo/repository.ts'
import { APP_RELEASES, expectCompatible, FIXTURES, RELEASES, unpack } from './fixture.ts'
import { BEACON, TO_CLIENT, TO_NODE } from './messages.ts'
import { publicApi } from './public-api.ts'
import { withFaults } from './replayed.ts'

describe.each(RELEASES)('release %s', (release) => {
  it('has no public API that the current build lacks', () => {
    const current = new Set(publicApi(root))
    const released = readFileSync(join(FIXTURES, release, 'api.txt'), 'utf8')
      .trim()
      .split('\n')
    expect(released.filter((line) => !current.has(line))).toEqual([])
  })

  it.each(['queue', 'crdts'] as const)(
    'wrote %s files that open whole and accept writes',
    (format) => expectCompatible(format, unpack(release, format)),
  )

  it('wrote replay files that still run', async () => {
    const { folder, expected } = unpack(release, 'replay')
    const file = join(folder, 'replay.json')
    const { seed, story } = readReplay(file)
    const result = await runSimulation(seed, {}, withFaults(expected.kinds), false, story)
    expect(result.error).toBeUndefined()
    expect(result.operations).toEqual({ letters: ['a', 'c'] })
    expect(result.story.plans).toEqual(JSON.parse(readFileSync(file, 'utf8')).story.plans)
  })
})

function expectFrames<T>(codec: Codec<T>, messages: readonly T[], frames: string[]): void {
  expect(frames.map((hex) => decode(codec, new Uint8Array(Buffer.from(hex, 'hex'))))).toEqual(
    messages,
  )
  expect(messages.map((message) => Buffer.from(encode(codec, message)).toString('hex'))).toEqual(
    frames,
  )
}

describe.each(APP_RELEASES)('release %s', (release) => {
  it('speaks the same edge protocol in both directions', () => {
    const { expected } = unpack(release, 'edge-protocol')
    expectFrames(toNode, TO_NODE, expected.toNode)
    expectFrames(toClient, TO_CLIENT, expected.toClient)
    expect(replicaIdOf('secret')).toBe(expected.replicaId)
  })

  it('signed beacon tokens that are still accepted', () => {
    const { expected } = unpack(release, 'beacon-tokens')
    const tokens = new BeaconTokens(BEACON.secret)
    const beacon = { requestId: `${BEACON.responseId}.0`, isExpired: false }
    expect(tokens.verify('impression', expected.impression, BEACON.issuedAt)).toEqual(beacon)
    expect(tokens.verify('click', expected.click, BEACON.issuedAt)).toEqual({
      ...beacon,
      target: BEACON.target,
    })
  })
})
