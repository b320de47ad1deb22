/** How many callbacks have returned a new CRDT instead of changing their argument. The replicator warns when it rises. */
export let ignoredResults = 0

/** Counts an update callback that left `argument` unchanged, if it returned another CRDT instead. */
export function noteResult(result: unknown, argument: object): void {
  if (
    result !== argument &&
    (result as object | undefined)?.constructor === argument.constructor &&
    argument.constructor !== Object
  )
    ignoredResults++
}

/** How many CRDTs with a `ChangeIndex` have been created. An update that creates one and changes nothing is suspicious. */
export let createdValues = 0

export function noteCreation(): void {
  createdValues++
}
