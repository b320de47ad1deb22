import type { Mutant } from './mutant.ts'

const question = 'packages/actor/src/runtime/ask/promise-ref.ts'
const dispatcher = 'packages/actor/src/runtime/system/dispatcher.ts'
const adapter = 'packages/actor/src/runtime/cell/function-ref.ts'
const interpreter = 'packages/actor/src/runtime/cell/interpreter.ts'
const around = 'packages/actor/src/runtime/cell/handler-wrappers.ts'
const orElse = 'packages/actor/src/runtime/cell/or-else.ts'
const tap = 'packages/actor/src/runtime/system/tap.ts'
const remoting = 'packages/cluster/src/remote/remoting.ts'
const between = ['test/cluster/asks']
const asking = ['test/actor/ask', 'test/actor/edge-cases']
const adapting = ['test/actor/adapters', 'test/actor/death-watch']
const intercepting = ['test/actor/interceptors', 'test/actor/built-in']

/** Questions, adapters, interceptors and checks. */
export const askingMutants: readonly Mutant[] = [
  {
    name: 'a request expires after the app has forwarded it',
    file: 'packages/actor/src/runtime/ask/attempts.ts',
    search: "    this.#endWaiting(attempt, 'Begun')\n",
    replacement: '',
    tests: ['test/actor/attempts'],
  },
  {
    name: 'a repeat is skipped although no attempt has replied',
    file: 'packages/actor/src/runtime/ask/attempts.ts',
    search: 'this.hasReply = terms[3]',
    replacement: 'this.hasReply = this.number > 1',
    tests: ['test/simulation/app-attempts'],
  },
  {
    name: 'a request is reported as expired although an earlier attempt has run',
    file: 'packages/actor/src/patterns/retry.ts',
    search: '    mayHaveRun ||= mayHaveBeenHandled(error)\n',
    replacement: '',
    tests: ['test/simulation/app-attempts'],
  },
  {
    name: 'a late reply is lost without a word',
    file: question,
    search: "      this.system.deadLetters.drop(message, this, 'LateReply')\n",
    replacement: '',
    tests: asking,
  },
  {
    name: 'a question that was answered stays in the wheel',
    file: question,
    search: '    this.system.platform.timers.cancel(this)\n',
    replacement: '',
    tests: asking,
  },
  {
    name: 'a question is sent to an actor that has stopped',
    file: question,
    search:
      '    if (internal(target).isTerminated) return Promise.reject(targetTerminatedError(target))\n',
    replacement: '',
    tests: asking,
  },
  {
    name: 'questions whose time was up are not counted',
    file: question,
    search: '    this.system.asksTimedOut++\n',
    replacement: '',
    tests: asking,
  },
  {
    name: 'a question that could not be made still takes answers',
    file: question,
    search: '      if (ref.isPending) ref.settle(Promise.reject(error))\n',
    replacement: '      return Promise.reject(error)\n',
    tests: asking,
  },
  {
    name: 'a question has any time it likes',
    file: question,
    search: 'if (!(timeoutMs > 0)) {',
    replacement: 'if (timeoutMs === -1) {',
    tests: asking,
  },
  {
    name: 'who is answered first goes on last',
    file: dispatcher,
    search: 'actor.run(1)',
    replacement: 'actor.run(1), this.#run(this.#budgetMs)',
    tests: asking,
  },
  {
    name: 'questions one after the other never let sockets and timers have their chance',
    file: dispatcher,
    search: '    executor.afterIo(this.#drainAfterIo)\n    return undefined',
    replacement: '    this.#isRunScheduled = false\n    return undefined',
    tests: ['src/runtime/system/dispatcher'],
  },
  {
    name: 'a question that outlasts its turn may take for ever',
    file: question,
    search: '    this.system.platform.timers.start(this, this.timeoutMs)\n',
    replacement: '',
    tests: asking,
  },
  {
    name: 'who watches a question does not hear of its end',
    file: question,
    search:
      "  for (const watcher of watchers.values()) {\n    watcher.tellSystem(new SystemMessage('DeathNotice', ref))\n  }\n",
    replacement: '',
    tests: asking,
  },
  {
    name: 'an answer is not checked',
    file: question,
    search: 'const reply = tap.applyMessageCheck(this, message)',
    replacement: 'const reply = message',
    tests: ['test/actor/tap'],
  },
  {
    name: 'what reaches the adapter of an actor that has stopped is lost',
    file: adapter,
    search:
      "    if (owner.isTerminated) owner.system.deadLetters.drop(message, this, 'ActorStopped')\n",
    replacement: '    if (owner.isTerminated) void 0\n',
    tests: adapting,
  },
  {
    name: 'who watches an adapter does not hear of its end',
    file: adapter,
    search:
      "    for (const watcher of this.#watchers?.values() ?? []) {\n      watcher.tellSystem(new SystemMessage('DeathNotice', this))\n    }\n",
    replacement: '',
    tests: adapting,
  },
  {
    name: 'what is adapted to nothing is lost without a word',
    file: interpreter,
    search: "      cell.system.deadLetters.drop(entry.value, cell, 'AdaptedToNothing')\n",
    replacement: '',
    tests: adapting,
  },
  {
    name: 'a behavior may begin as same',
    file: interpreter,
    search: 'if (cell.handler === NOT_STARTED) {',
    replacement: 'if (cell.handler === undefined) {',
    tests: ['test/actor/behaviors'],
  },
  {
    name: 'an interceptor nests each time it is put around the behavior again',
    file: around,
    search: "layer.type !== 'Interceptor' || !isSameInterceptor(interceptor, layer.interceptor)",
    replacement: 'layer.type !== undefined',
    tests: intercepting,
  },
  {
    name: 'messages may be transformed twice',
    file: around,
    search: 'if (transforms && wrappers.some(',
    replacement: 'if (!transforms && wrappers.some(',
    tests: intercepting,
  },
  {
    name: 'the inner interceptor stands outside',
    file: around,
    search: '  for (let i = wrappers.length - 1; i >= 0; i--) {\n',
    replacement: '  for (let i = 0; i < wrappers.length; i++) {\n',
    tests: intercepting,
  },
  {
    name: 'the second of two behaviors does not get what the first leaves unhandled',
    file: orElse,
    search: 'if (isLeft(next)) return toSecond()',
    replacement: 'if (next === Behaviors.unhandled) return next',
    tests: ['test/actor/or-else'],
  },
  {
    name: 'two behaviors in one go on when one of them stops',
    file: orElse,
    search: "  if (second.tag === 'stopped') return second\n",
    replacement: "  if (second.tag === 'stopped') return first\n",
    tests: ['test/actor/or-else'],
  },
  {
    name: 'a message of which a check leaves nothing is lost without a word',
    file: tap,
    search: "      if (checked === undefined) throw wrongType('messageCheck returned undefined')\n",
    replacement: '',
    tests: ['test/actor/tap'],
  },
  {
    name: 'an ask ends although its node still has links',
    file: remoting,
    search:
      'if (this.#inboundLinks.hasLinkOf(node) || this.failureOf(node.address) === undefined) return',
    replacement: 'if (this.failureOf(node.address) === undefined) return',
    tests: between,
  },
  {
    name: 'an ask ends with any node that is gone',
    file: remoting,
    search: 'system.failAsksToLostNodes((each) => sameNode(each, node))',
    replacement: 'system.failAsksToLostNodes((each) => sameNode(each, each))',
    tests: between,
  },
  {
    name: 'who asks again at once for an entity of a node that has started anew hangs the process',
    file: question,
    search:
      '    if (isNodeGone && actorPath !== undefined && this.askExtras?.retriesTimeouts !== false) return\n',
    replacement: '',
    tests: ['test/sharding/recovery'],
  },
  {
    name: 'an entity that could not start counts as gone for good',
    file: 'packages/actor/src/runtime/ask/ask-errors.ts',
    search: '      if (returns) break\n',
    replacement: '',
    tests: ['test/sharding/entity-refs'],
  },
]
