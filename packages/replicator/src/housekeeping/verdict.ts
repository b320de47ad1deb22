import type { HousekeepingStep } from '../wire/protocol.ts'

/** The garbage collection steps that a member accepts or refuses through `voteOnStep`. */
export type JudgedStep = Exclude<HousekeepingStep, 'Forget' | 'Forgotten' | 'Spent' | 'Drop'>

/**
 * Decides whether this member refuses, accepts or executes the leader's proposal to expire a key, clean up a deleted
 * key, or forget a departed replica. `isIdle` means that the key or replica has been unused long enough. `isComplete`
 * means that the initial sync has finished.
 */
export function voteOnStep(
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
