import type { HousekeepingStep } from '../protocol.ts'

/** The steps that a member judges by the age of a key or remnant. */
export type JudgedStep = Exclude<HousekeepingStep, 'Forget' | 'Forgotten' | 'Spent' | 'Drop'>

/** What a member does with one name of a step. `isIdle`: the key or remnant has been unused for long enough. */
export function verdictOn(
  step: JudgedStep,
  key: { readonly isDeleted: boolean } | undefined,
  isIdle: boolean,
  isComplete: boolean,
): 'Refuse' | 'Agree' | 'Expire' | 'Retire' | 'Release' {
  if (step === 'Ask') return key?.isDeleted === false ? 'Refuse' : 'Agree'
  if (step === 'Retire' || step === 'Release') return key?.isDeleted === false ? 'Refuse' : step
  if (!isComplete) return 'Refuse'
  if (step !== 'Inactive' && key === undefined) return 'Agree'
  if (!isIdle) return 'Refuse'
  return step === 'Expire' ? step : 'Agree'
}
