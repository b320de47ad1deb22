import type { Mutant } from './mutant.ts'

const at = (file: string): string => `packages/sharding/src/${file}.ts`
const handOff = ['test/sharding/hand-off.test']
const recovery = ['test/sharding/recovery.test']
const remembering = ['test/sharding/remembering.test']

/** What other systems had with their shards. Each has to be found by the test that names its report. */
export const shardReportMutants: readonly Mutant[] = [
  {
    name: 'a node that counts shards differently is let in',
    report: 'akka #22289',
    file: at('coordinator/coordinator'),
    search: "    if (region.shards !== shards) return [send(node, { type: 'Refused', shards })]\n",
    replacement: '',
    tests: ['test/sharding/routing.test'],
  },
  {
    name: 'what a coordinator writes late takes the place of what its successor has written',
    report: 'akka #28093',
    file: at('coordinator/stored-homes'),
    search: '    if (place.term < (terms.get(place.shard) ?? 0)) continue\n',
    replacement: '',
    tests: ['packages/sharding/src/coordinator/stored-homes.test'],
  },
  {
    name: 'shards stay on a node that is gone',
    report: 'akka #29131',
    file: at('coordinator/shard-homes'),
    search:
      '      if (!sameNode(home.node, node)) continue\n      this.#homes.delete(shard)\n      lost.push(shard)\n',
    replacement: '      if (sameNode(home.node, node)) continue\n',
    tests: recovery,
  },
  {
    name: 'what waits for the next entity of its id is lost',
    report: 'akka #28957',
    file: at('region/region-actor'),
    search:
      '      for (const each of waiting) this.#perform(this.#router.dispatch(each, undefined))\n',
    replacement: '',
    tests: ['test/sharding/passivation.test'],
  },
  {
    name: 'what waited for an entity is lost when its shard moves',
    report: 'akka #26957',
    file: at('region/region-actor'),
    search: '      this.entities.finish([first, ...others], epoch)\n',
    replacement: '      void others\n',
    tests: handOff,
  },
  {
    name: 'an entity that ignores its stop message holds up its shard for ever',
    report: 'akka #32439',
    file: at('region/entity-host'),
    search: '>= this.#endTimeoutMs',
    replacement: '>= this.#endTimeoutMs + 1e9',
    tests: handOff,
  },
  {
    name: 'the sign of a hash is taken away, which the lowest one survives',
    report: 'akka #25034',
    file: at('shard-id'),
    search: '((hash ^ (hash >>> 15)) >>> 0) % shards',
    replacement: '(Math.abs(hash ^ (hash >>> 15)) | 0) % shards',
    tests: ['packages/sharding/src/shard-id.test'],
  },
  {
    name: 'a registration that is out of date takes a shard back',
    report: 'actor-ts #948',
    file: at('coordinator/coordinator'),
    search: '    if (epoch <= this.#homes.epochOf(shard)) return [',
    replacement: '    if (epoch <= 0 * this.#homes.epochOf(shard)) return [',
    tests: ['packages/sharding/src/coordinator/coordinator.test'],
  },
  {
    name: 'anybody can order a hand-off',
    report: 'actor-ts #584',
    file: at('region/registration'),
    search: '    if (!this.#contact.isFrom(from)) return undefined\n',
    replacement: '',
    tests: ['packages/sharding/src/region/coordinator-talk.test'],
  },
  {
    name: 'a node leaves before its shards have moved',
    report: 'akka #30120',
    file: at('region/region-actor'),
    search: '        this.#handOver = message\n',
    replacement: "        message.replyTo.tell('Done')\n",
    tests: ['test/sharding/rolling-restart.long.test'],
  },
  {
    name: 'shards of nodes that leave together stay until the time of both is up',
    report: 'akka #30362',
    file: at('coordinator/coordinator'),
    search: '    this.#regions.leaves(node)\n',
    replacement: '',
    tests: handOff,
  },
  {
    name: 'the last node waits until nobody has a message for it',
    report: 'pekko #3552',
    file: at('region/leave'),
    search: "this.#stage === 'GivenUp' || !facts.hasBufferedMessages",
    replacement: '!facts.hasBufferedMessages',
    tests: ['test/sharding/accepted-work.test'],
  },
  {
    name: 'what does not fit is dropped without a word',
    report: 'akka.net #8572',
    file: at('region/envelope-router'),
    search: '    links.drop(envelope, BUFFER_FULL)\n    return []\n',
    replacement: '    return []\n',
    tests: ['test/sharding/queries.test'],
  },
  {
    name: 'a region keeps any number of messages',
    report: 'actor-ts #849',
    file: at('region/envelope-router'),
    search: 'this.keptMessages >= this.#env.settings.bufferMax',
    replacement: 'this.keptMessages >= this.#env.settings.bufferMax + 1e9',
    tests: handOff,
  },
  {
    name: 'homes are forgotten with the coordinator',
    file: at('coordinator/coordinator-actor'),
    search: 'new Coordinator(homes,',
    replacement: 'new Coordinator(new Map(),',
    tests: ['test/simulation/sharding.test'],
    simulation: 'an entity never has two live instances',
  },
  {
    name: 'remembered entities are forgotten when their shard moves',
    report: 'actor-ts #632',
    file: at('remembering/remembering'),
    search: '    this.#open.delete(shard)\n',
    replacement:
      '    this.#open.delete(shard)\n    void this.#env.data.update(this.#keys.of(shard), (ids) => {\n      for (const id of [...ids.values()]) ids.remove(id)\n    })\n',
    tests: remembering,
  },
  {
    name: 'shards without a worker count as much as those with one',
    report: 'actor-ts #951',
    file: at('daemon/generation'),
    search: 'shard < count() % shards',
    replacement: 'shard < count() % shards || count() < shards',
    tests: ['src/daemon/generation.test'],
  },
  {
    name: 'two persistent actors write over each other',
    report: 'actor-ts #1166',
    file: 'packages/persistence/src/memory-store.ts',
    search: '  if (after !== revision) return',
    replacement: '  if (after > revision) return',
    tests: ['test/persistence/durable-state.test'],
  },
  {
    name: 'shards leave any node but the fullest',
    report: 'akka #32928',
    file: at('allocation/least-shards'),
    search: '[...hosts].sort((a, b) => b.shards.length - a.shards.length)',
    replacement: '[...hosts].sort((a, b) => a.shards.length - b.shards.length)',
    tests: ['packages/sharding/src/allocation/least-shards.test'],
  },
  {
    name: 'both sides of a split run the same entities',
    report: 'akka #22870',
    file: at('coordinator/lost-shards'),
    search: '    this.#lost.set(shard, { address, stoppedAt })\n  }\n\n  /** Somebody',
    replacement:
      '    this.#lost.set(shard, { address, stoppedAt: 0 * stoppedAt })\n  }\n\n  /** Somebody',
    tests: recovery,
  },
]
