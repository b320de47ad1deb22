import { expect, it } from 'vitest'
import { refusalPauseMs } from './refusal-pause.ts'

it('refusalPauseMs returns a retry delay of about a second, or undefined if too little time would remain for the retry', () => {
  expect([0, 0.5, 1].map((jitter) => refusalPauseMs(60_000, jitter))).toEqual([500, 1_000, 1_500])
  expect([1_065, 1_500].map((leftMs) => refusalPauseMs(leftMs, 0.5))).toEqual([undefined, 1_000])
})
