import type { LaunchEvent } from './types.ts'

/** A local cluster's node names by member address. Keeps exited members, because logs still mention them. */
export class MemberNames {
  readonly #names = new Map<string, string>()

  set(address: string, name: string): void {
    this.#names.delete(address)
    this.#names.set(address, name)
    if (this.#names.size > NAMES_MAX) this.#names.delete(this.#names.keys().next().value as string)
  }

  of(address: string): string {
    return this.#names.get(address) ?? address
  }

  /** Member addresses in `line` are not replaced with node names, because programs parse the line. */
  logEvent(node: string, line: string): LaunchEvent {
    const event = { event: 'log', node, line } as const
    namesOf.set(event, this)
    return event
  }
}

export function withNodeNames(event: LaunchEvent & { event: 'log' }): string {
  return event.line.replaceAll(
    /127\.0\.0\.1:\d+/g,
    (address) => namesOf.get(event)?.of(address) ?? address,
  )
}

const namesOf = new WeakMap<LaunchEvent, MemberNames>()
const NAMES_MAX = 1_000
