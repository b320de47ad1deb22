import type { HousekeepingStep } from '../protocol.ts'

/** The steps that `verdictOn` decides. */
export type JudgedStep = Exclude<HousekeepingStep, 'Forget' | 'Forgotten' | 'Spent' | 'Drop'>

/**
 * Decides this member's response to a step for one name. `isIdle` means the key or departed replica has been unused
 * long enough.
 */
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
