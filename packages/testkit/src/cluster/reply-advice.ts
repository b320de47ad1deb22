import { replyRefIn, type TracedMessage } from '@troupe/actor/spi'

/** Explains an ask timeout by the outcome of the last such request, and suggests a fix. */
export function replyAdvice(
  error: Error,
  entries: readonly { readonly traced: TracedMessage }[],
): string[] {
  const type = / did not answer (\S+) within /.exec(error.message)?.[1]
  const traced = entries.findLast((each) => each.traced.type === type)?.traced
  const advice = traced && replyRefIn(traced.message) && ADVICE[traced.outcome]
  return advice === undefined ? [] : [`the last ${type} ${advice}`]
}

/** A request that fails or is dropped has its own error. */
const ADVICE: Readonly<Record<string, string>> = {
  Unhandled: 'was unhandled; add a handler for it to the behavior, or stash it',
  Handled:
    'was handled; check that each path of the handler replies in time, to the replyTo of that same message',
}
