import { nodeKey } from '../node-address.ts'
import { emptyGossip, type Gossip, sortedMemberMap } from '../membership/gossip.ts'
import { type Member, type MemberStatus, UP_NUMBER_NONE } from '../membership/member.ts'
import { Reachability } from '../membership/reachability.ts'

export const node = (name: string): { address: string; uid: string } => ({
  address: `${name}:1`,
  uid: `uid-${name}`,
})
export const keyOf = (name: string): string => nodeKey(node(name))

/** Creates a member. Earlier names are older. */
export function member(name: string, status: MemberStatus = 'Up', roles: string[] = []): Member {
  const upNumber = status === 'Joining' ? UP_NUMBER_NONE : name.charCodeAt(0)
  return { node: node(name), status, roles, upNumber, isReplaced: false }
}

/**
 * Builds a view, naming each member by one letter. In each pair of `complaints`, the first member reports the
 * second as unreachable.
 */
export function view(
  seen: string,
  unseen: string,
  complaints: readonly string[],
  statuses: Readonly<Record<string, MemberStatus>> = {},
): Gossip {
  let reachability = Reachability.none
  for (const [observer = '', subject = ''] of complaints) {
    reachability = reachability.withObservation(keyOf(observer), keyOf(subject), false)
  }
  const members = (seen + unseen).split('').map((name) => member(name, statuses[name]))
  return {
    ...emptyGossip,
    members: sortedMemberMap(members.map((each) => [nodeKey(each.node), each])),
    seen: new Set(seen.split('').map(keyOf)),
    reachability,
  }
}

/** Builds one side's view of a partition: all of `here` report all of `there` as unreachable. */
export function split(
  here: string,
  there: string,
  statuses: Readonly<Record<string, MemberStatus>> = {},
): Gossip {
  const complaints = here
    .split('')
    .flatMap((observer) => there.split('').map((each) => observer + each))
  return view(here, there, complaints, statuses)
}

/** First letters of addresses, in order. */
export function letters(addresses: Iterable<string | { readonly address: string }>): string {
  return [...addresses]
    .map((each) => (typeof each === 'string' ? each : each.address).slice(0, 1))
    .sort()
    .join('')
}
