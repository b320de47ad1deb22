import type { Mutant } from './mutant.ts'

const at = (file: string): string => `packages/cluster/src/${file}.ts`
const between = ['test/cluster/link-edge-cases']
const members = ['test/cluster/membership-edge-cases']
const gossip = ['src/membership/gossip.test']
const split = ['test/cluster/split-brain']

/** What other systems had between their nodes. Each has to be found by the test that names its report. */
export const reportMutants: readonly Mutant[] = [
  {
    name: 'any length of a frame is believed',
    report: 'akka #32791',
    file: at('transport/websocket-network'),
    search: 'limitHandshakeBytes(link, webSocket, socket)',
    replacement: '',
    tests: ['test/processes/cluster/hostile.test'],
  },
  {
    name: 'the end of an actor has a faster way than its messages',
    report: 'akka #28695',
    file: at('remote/association'),
    search: 'this.#stream(channel.stream).post(this.#toReliableMessage(channel, message, uid))',
    replacement: "this.#stream('control').post(this.#toReliableMessage(channel, message, uid))",
    tests: between,
  },
  {
    name: 'numbers of watches are kept over a restart',
    report: 'akka #24847',
    file: at('death-watch/watch-channel'),
    search: '    this.#inbox = new WatchInbox()\n    const',
    replacement: '    const',
    tests: between,
  },
  {
    name: 'what the incarnation before has acknowledged is cleared for this one',
    report: 'pekko #3175',
    file: at('death-watch/watch-channel'),
    search: 'this.#outboxes.get(uid)?.onAcknowledged(upTo)',
    replacement: 'for (const each of this.#outboxes.values()) each.onAcknowledged(upTo)',
    tests: ['src/death-watch/watch-channel'],
  },
  {
    name: 'each attempt to connect leaves something behind',
    report: 'akka #28390',
    file: at('links/outbound-stream'),
    search: "    this.#state = { at: 'Dialling', link }\n",
    replacement:
      "    this.#state = { at: 'Dialling', link }\n    ;((this as { all?: Link[] }).all ??= []).push(link)\n",
    tests: between,
  },
  {
    name: 'refs of a node that has started again are made for the one before',
    report: 'akka #29828',
    file: at('remote/remoting'),
    search: '      translator: (peer) => this.#refTranslatorFor(peer),\n',
    replacement:
      '      translator: (peer) => {\n        const kept = ((this as { kept?: Map<string, RefTranslator> }).kept ??= new Map())\n        if (!kept.has(peer.address)) kept.set(peer.address, this.#refTranslatorFor(peer))\n        return kept.get(peer.address) as RefTranslator\n      },\n',
    tests: between,
  },
  {
    name: 'who leaves is told that it was removed',
    report: 'akka #31095',
    file: at('links/inbound-link'),
    search: 'this.#env.quarantine.mustNotifyOfRemoval(peer) ? REMOVED : LEFT',
    replacement: 'REMOVED',
    tests: between,
  },
  {
    name: 'a second node with the same uid is let in',
    report: 'akka #32161',
    file: at('membership/admission'),
    search:
      "  if (owner !== undefined && owner !== from.address) return { type: 'UidTaken', owner }\n",
    replacement: '',
    tests: ['test/cluster/copied-node'],
  },
  {
    name: 'uids are short',
    report: 'akka #32168',
    file: 'packages/actor/src/platform/random.ts',
    search: 'customRandom(urlAlphabet, 21, bytes)',
    replacement: 'customRandom(urlAlphabet, 5, bytes)',
    tests: ['test/cluster/copied-node'],
  },
  {
    name: 'a codec that throws takes more than its message with it',
    report: 'pekko #3166',
    file: at('links/link-encoder'),
    search: '      this.#env.drop(message, ref, reason)\n',
    replacement: '      throw error\n',
    tests: between,
  },
  {
    name: 'nobody looks whether a socket takes more',
    report: 'actor-ts #931',
    file: at('links/outbound-stream'),
    search: 'this.#isCongested = state.link.bufferedBytes > this.#env.settings.linkBufferBytesMax',
    replacement: 'this.#isCongested = false',
    tests: ['test/processes/cluster/links-under-load'],
  },
  {
    name: 'lengths are not compared with what is there',
    report: 'memberlist #357',
    file: 'packages/crdt/src/wire/byte-reader.ts',
    search: '    if (length > this.remaining) throw cutOff()\n    return length\n',
    replacement: '    return length\n',
    tests: ['test/cluster/hostile-frames'],
  },
  {
    name: 'who starts again waits until the one before is removed by others',
    report: 'akka #19274',
    file: at('membership/admission'),
    search: '  if (predecessor !== undefined) return replacePredecessor(view, self, predecessor)\n',
    replacement: '  if (predecessor !== undefined) return IGNORED\n',
    tests: members,
  },
  {
    name: 'what a removed member has said of others stays',
    report: 'akka #22012',
    file: at('membership/gossip'),
    search: '  const reachability = gossip.reachability.retain((key) => members.has(key))\n',
    replacement: '  const { reachability } = gossip\n',
    tests: gossip,
  },
  {
    name: 'what was said of a removed member comes back with a merge',
    report: 'akka #25950',
    file: at('membership/gossip'),
    search: '.merge(b.reachability).retain((key) => members.has(key))',
    replacement: '.merge(b.reachability)',
    tests: gossip,
  },
  {
    name: 'the clock of a merged view remembers the removed',
    report: 'akka #23318',
    file: at('membership/gossip'),
    search: '  for (const key of tombstones.keys()) version = version.without(key)\n',
    replacement: '',
    tests: gossip,
  },
  {
    name: 'a member that is Down leads',
    report: 'akka #21906',
    file: at('membership/gossip'),
    search: `    const rank = leaderRank(member)
    if (leader !== undefined && rank >= leaderRank(leader)) continue
    if (member.status === 'Down' || (role`,
    replacement: `    const rank = member.status === 'Down' ? 0 : leaderRank(member)
    if (leader !== undefined && rank >= leaderRank(leader)) continue
    if ((role`,
    tests: gossip,
  },
  {
    name: 'what cannot be read is ignored without a word',
    report: 'akka #27169',
    file: at('remote/delivery'),
    search: "    this.#counters.drop('Undecodable', 1)\n",
    replacement: '',
    tests: members,
  },
  {
    name: 'the side that stays takes over at once',
    report: 'akka #29612',
    file: at('cluster'),
    search: '    return removalMarginMs(this.#downingRules)\n',
    replacement: '    return 0 * removalMarginMs(this.#downingRules)\n',
    tests: split,
  },
  {
    name: 'who is told that it was removed goes on',
    report: 'akka #29565',
    file: at('membership/membership'),
    search: "    return this.#isKnownMember(by) ? this.#shutDown('removed') : []\n",
    replacement: '    return this.#isKnownMember(by) ? [] : []\n',
    tests: split,
  },
  {
    name: 'silence is measured by the wall clock',
    report: 'orleans #7505',
    file: at('membership/membership-actor'),
    search: '    return livenessMs(this.context.system.platform.clock)\n',
    replacement: '    return this.context.system.platform.clock.wallMs()\n',
    tests: ['test/simulation/membership-trouble'],
    simulation: 'orleans #7505',
  },
  {
    name: 'a newer view without us is one more view to ignore',
    report: 'orleans #10262',
    file: at('membership/membership'),
    search: '    if (this.#isKnownMember(from) && theirs.tombstones.has(this.#selfKey))\n',
    replacement: '    if (theirs.tombstones.size < 0)\n',
    tests: ['src/membership/membership-gossip'],
  },
  {
    name: 'the removed are forgotten at once',
    report: 'orleans #10269',
    file: at('membership/leader-actions'),
    search: 'wallMs - rules.tombstoneMs',
    replacement: 'wallMs',
    tests: ['src/membership/membership.test'],
  },
  {
    name: 'chance may miss the only one there is to tell',
    report: 'memberlist #350',
    file: at('membership/gossip-targets'),
    search: '[...keys.slice(start), ...keys.slice(0, start)]',
    replacement: 'keys.slice(start, start + 1)',
    tests: ['src/membership/membership-gossip'],
  },
  {
    name: 'who is silent is downed without asking the resolver',
    report: 'actor-ts #929',
    file: 'packages/cluster/src/failure-detection/heartbeats-driver.ts',
    search:
      '    this.#env.perform(\n      membership.observeReachabilities(this.#heartbeats.takeReachabilityChanges(now)),\n    )\n',
    replacement:
      '        for (const { node, isReachable } of this.#heartbeats.takeReachabilityChanges(now))\n          if (!isReachable) this.#env.perform(membership.down(node.address))\n',
    tests: split,
  },
  {
    name: 'who has lost sight of each other never looks again',
    report: 'actor-ts #930',
    file: 'packages/cluster/src/failure-detection/heartbeats.ts',
    search: '      changes.push({ node, isReachable })\n',
    replacement: '      if (!isReachable) changes.push({ node, isReachable })\n',
    tests: split,
  },
  {
    name: 'the crash of the oldest is the end of all',
    report: 'actor-ts #932',
    file: at('downing/strategies'),
    search: 'if (downIfAlone && its.length === 1 && others.length > 1) {',
    replacement: 'if (downIfAlone && its.length === 0 && others.length > 1) {',
    tests: ['src/downing/strategies'],
  },
  {
    name: 'a quorum is asked for while everybody is reachable',
    report: 'actor-ts #933',
    file: at('downing/driver'),
    search: '    const report = this.#downing.tick(gossip, now, confirmedExits)\n',
    replacement: `    const isSmall = gossip.members.size < 3
    if (isSmall && this.explain().strategy === 'StaticQuorum') this.#env.perform(this.#env.membership.downAll([this.#env.self]))
    const report = this.#downing.tick(gossip, now, confirmedExits)\n`,
    tests: split,
  },
  {
    name: 'a split is decided once',
    report: 'actor-ts #934',
    file: at('downing/driver'),
    search: '    const report = this.#downing.tick(gossip, now, confirmedExits)\n',
    replacement: `    const kept = this as { hasDecided?: boolean }
    const found = this.#downing.tick(gossip, now, confirmedExits)
    const report = kept.hasDecided === true ? undefined : found
    kept.hasDecided ||= found !== undefined\n`,
    tests: split,
  },
  {
    name: 'a tie is won by both',
    report: 'actor-ts #935',
    file: at('downing/strategies'),
    search: 'theirs !== undefined && compareAddress(mine, theirs) < 0',
    replacement: 'theirs !== undefined',
    tests: split,
  },
  {
    name: 'who has answered a heartbeat is read in the answer',
    report: 'actor-ts #562',
    file: 'packages/cluster/src/failure-detection/heartbeats-driver.ts',
    search: 'by: from,',
    replacement: 'by: node,',
    tests: members,
  },
  {
    name: 'a status may be any number',
    report: 'actor-ts #563',
    file: at('membership/gossip-codec'),
    search: "    if (status === undefined) throw malformedError('an unknown status')\n",
    replacement: '',
    tests: ['src/membership/messages'],
  },
  {
    name: 'a watch of an actor elsewhere is kept to ourselves',
    report: 'actor-ts #918',
    file: at('death-watch/remote-watch-driver'),
    search: "    const result = isRemoved ? 'NodeRemoved' : this.#post(type, ref, subject)\n",
    replacement: `    if (type === 'Watch') return true
    const result = isRemoved ? 'NodeRemoved' : this.#post(type, ref, subject)\n`,
    tests: ['test/cluster/remote-watch'],
  },
  {
    name: 'who starts again at its address is the one before',
    report: 'actor-ts #940',
    file: at('membership/admission'),
    search: '  const known = view.members.get(key)\n  if (known',
    replacement: '  const [known] = membersAt(view, from.address)\n  if (known',
    tests: ['test/cluster/membership.test'],
  },
  {
    name: 'a singleton starts before the one that leaves has stopped it',
    report: 'actor-ts #949',
    file: 'packages/cluster/src/singleton/singleton-manager.ts',
    search: '    if (before.length === 0) {\n',
    replacement: '    if (before.length >= 0) {\n',
    tests: ['test/cluster/singleton.test'],
  },
  {
    name: 'a leader goes on although it cannot reach everybody',
    report: 'actor-ts #1187',
    file: at('membership/membership'),
    search:
      '    return this.isMember && isConverged(this.#gossip, this.#self, this.#confirmedExits)\n',
    replacement: '    return this.isMember\n',
    tests: ['src/membership/membership.test'],
  },
  {
    name: 'shards of a node that is gone stay with it',
    report: 'akka #29131',
    file: 'packages/sharding/src/coordinator/coordinator.ts',
    search: '    const lost = this.#homes.removeHomesOn(node)\n',
    replacement: "    const lost = this.#homes.removeHomesOn({ ...node, uid: '' })\n",
    tests: ['test/sharding/recovery'],
  },
]
