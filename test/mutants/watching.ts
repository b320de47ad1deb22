import type { Mutant } from './mutant.ts'

const watch = 'packages/actor/src/runtime/cell/death-watch.ts'
const stash = 'packages/actor/src/runtime/mailbox/cell-stash.ts'
const watching = ['test/actor/death-watch', 'test/actor/watches']
const stashing = ['test/actor/stash', 'test/actor/restart']

/** Who hears of whose end; what is put aside. */
export const watchingMutants: readonly Mutant[] = [
  {
    name: 'a watch may be replaced by another one without a word',
    file: watch,
    search: 'known.hasMessage !== hasMessage || !isSameMessage(known.message, message)',
    replacement: 'known === undefined',
    tests: watching,
  },
  {
    name: 'an actor watches itself',
    file: watch,
    search: '  if (ref.identity === cell) return\n',
    replacement: '',
    tests: watching,
  },
  {
    name: 'an end that waits in the mailbox is heard of after unwatch',
    file: watch,
    search: '  if (watching?.get(watched.ref.identity) !== watched) return Behaviors.same\n',
    replacement: '  if (watching === undefined) return Behaviors.same\n',
    tests: watching,
  },
  {
    name: 'an end is heard of once for each way it was reported',
    file: watch,
    search: '  watching.delete(watched.ref.identity)\n',
    replacement: '',
    tests: watching,
  },
  {
    name: 'an unhandled end is no death pact',
    file: watch,
    search: 'if (next !== undefined && next !== Behaviors.unhandled) return next',
    replacement: 'if (cell.extras !== undefined) return next ?? Behaviors.same',
    tests: watching,
  },
  {
    name: 'a death pact forgets the cause',
    file: watch,
    search: "signal.type === 'ChildFailed' ? { cause: signal.cause } : undefined",
    replacement: 'undefined',
    tests: watching,
  },
  {
    name: 'a failed child is not offered as Terminated',
    file: watch,
    search: "if (next === Behaviors.unhandled && signal.type === 'ChildFailed') {",
    replacement: "if (next === null && signal.type === 'ChildFailed') {",
    tests: ['test/actor/supervision', ...watching],
  },
  {
    name: 'a failed child is always only Terminated',
    file: watch,
    search: 'const failedChild = detail instanceof Failure &&',
    replacement: 'const failedChild = detail === null && detail instanceof Failure &&',
    tests: ['test/actor/supervision', ...watching],
  },
  {
    name: 'only the parent hears of an end',
    file: watch,
    search: 'if (watcher !== cell.parent) watcher.tellSystem',
    replacement: 'if (watcher === cell.parent) watcher.tellSystem',
    tests: watching,
  },
  {
    name: 'a child that has ended keeps its name',
    file: watch,
    search: '  cell.extras?.children?.delete(ref as ActorCell)\n',
    replacement: '',
    tests: ['test/actor/lifecycle', 'test/actor/context'],
  },
  {
    name: 'a watched actor is not told of an unwatch',
    file: watch,
    search:
      "    ref.tellSystem(new SystemMessage('Unwatch', cell))\n  }\n}\n\nexport function onDeathNotice",
    replacement: '    void cell\n  }\n}\n\nexport function onDeathNotice',
    tests: watching,
  },
  {
    name: 'a stash takes one message too many',
    file: stash,
    search: 'return this.size >= this.capacity',
    replacement: 'return this.size > this.capacity',
    tests: stashing,
  },
  {
    name: 'a message is stashed twice over after unstashing',
    file: stash,
    search: '    this.#removeOldest(count)\n',
    replacement: '',
    tests: stashing,
  },
  {
    name: 'a cleared stash reports nothing',
    file: stash,
    search: "for (const entry of this.drain()) this.#drop(messageOf(entry), 'StashCleared')",
    replacement: 'this.drain()',
    tests: stashing,
  },
  {
    name: 'a stash may be filled from outside of the turn',
    file: stash,
    search: "    this.#cell.assertInTurn('stash')\n",
    replacement: '',
    tests: ['test/actor/behaviors', ...stashing],
  },
  {
    name: 'a parent that knows ChildFailed hears Terminated as well',
    file: watch,
    search: "next === Behaviors.unhandled && signal.type === 'ChildFailed'",
    replacement: "next === Behaviors.unhandled || signal.type === 'ChildFailed'",
    tests: ['test/actor/supervision', ...watching],
  },
]
