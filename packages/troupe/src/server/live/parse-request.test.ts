import assert from 'node:assert/strict'
import { expect, it } from 'vitest'
import { forSeeds, START } from '../../record/machines.test-support.ts'
import { fuzzedFrame } from './parse-request.test-support.ts'
import { parseRequest } from './parse-request.ts'
import { frameOf } from '../../client/live-protocol.ts'

const COUNTS = new Set(['ref', 'version', 'timeout', 'deadline', 'after', 'before', 'last'])
const STRINGS = new Set(['t', 'type', 'id', 'name', 'as', 'token', 'callId', 'key', 'era'])

it('parseRequest returns correctly typed fields or a short error message for each of 10,000 fuzzed frames', () => {
  const [types, reasons] = [new Set<string>(), new Set<string>()]
  forSeeds(10, (dice) => {
    for (let i = 0; i < 1_000; i++) {
      const parsed = parseRequest(fuzzedFrame(dice, START))
      if (typeof parsed === 'string') {
        assert.match(parsed, /^[\w ]{1,123}$/)
        reasons.add(parsed)
        continue
      }
      types.add(parsed.head.t)
      for (const [name, value] of Object.entries(parsed.head) as [string, unknown][]) {
        if (value === undefined)
          assert.doesNotMatch(name, /^(ref|type|id|name|callId|timeout|deadline)$/)
        else if (COUNTS.has(name)) assert.ok(Number.isSafeInteger(value) && (value as number) >= 0)
        else if (STRINGS.has(name)) assert.equal(typeof value, 'string')
        else assert.deepEqual([name, typeof value], ['isRetry', 'boolean'])
      }
      assert.deepEqual(parseRequest(frameOf(parsed.head, [parsed.value])), parsed)
    }
  })
  expect(types.size).toBe(8)
  expect(reasons.size).toBeGreaterThan(30)
})
