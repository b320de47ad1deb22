import { spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'

const handle = (handlers: string) => `actor<Command>('a', () => Behaviors.handle({ ${handlers} }))`
const NAME_THE_TYPE = 'name the message type, as in Behaviors.handle<Command>'

/** Each program, and what the first line of its first error contains. */
const MISTAKES: readonly (readonly [string, string, string])[] = [
  ['a forgotten reply', handle('Add() {}, Reset() {}'), 'MustReturnReply<number,'],
  [
    'a reply on one path',
    handle('Add({ amount }) { if (amount) return 1 }, Reset() {}'),
    'MustReturnReply<number,',
  ],
  [
    'a reply of the wrong type',
    handle("Add: async () => 'one', Reset() {}"),
    "not assignable to type 'number | Behavior<Command>",
  ],
  ['a missing handler', handle('Add: () => 1'), 'HandlerForEachType<Command>'],
  [
    'a misspelt handler',
    handle('Add: () => 1, Reset() {}, Rest() {}'),
    "Did you mean to write 'Reset'",
  ],
  [
    'a misspelt timer',
    handle(
      "Add: () => 1, Reset: (_, { timers }) => timers.startSingleTimer('t', { type: 'Rest' }, 1)",
    ),
    `Did you mean '"Reset"'`,
  ],
  [
    'a result without replyTo',
    handle('Add: () => 1, Reset: () => 0'),
    'NoResultWithoutReplyTo<Command>',
  ],
  ['no message type', "actor('a', () => Behaviors.handle({ Add() {} }))", NAME_THE_TYPE],
  [
    'no message type under supervise',
    "actor<Command>('a', () => Behaviors.supervise(Behaviors.handle({ Add() {} })).onFailure(SupervisorStrategy.resume))",
    NAME_THE_TYPE,
  ],
]
const CORRECT = [
  'const logged = <M extends { type: string }>(handlers: HandlerForEachType<M>) => Behaviors.handle<M>(handlers)',
  "actor<{ type: 'Mail'; replyTo?: string }>('a', () => Behaviors.handle({ Mail() {} }))",
  "actor<{ type: 'Go'; replyTo: ActorRef<number> | null }>('a', () => Behaviors.handle({ Go: () => 1 }))",
  ...[
    "async () => 'Done'",
    "() => 'Done'",
    "() => Promise.resolve(1).then(() => 'Done')",
    "() => new Promise((resolve) => resolve('Done'))",
    "async () => Behaviors.handle({ Go: async () => 'Done' })",
  ].map(
    (go) =>
      `actor<{ type: 'Go'; replyTo: ActorRef<'Done'> }>('a', () => Behaviors.handle({ Go: ${go} }))`,
  ),
  handle('Add: async ({ amount }) => amount, Reset: () => Behaviors.stopped'),
  "actor<any>('a', () => Behaviors.handle({ Anything() {} }))",
  "EntityType.create<Command>('a', ({ data }) => Behaviors.setup(() => Behaviors.handle({ Add: () => [...data.keys()].length, Reset() {} })))",
  "EntityType.create<Command>('a', () => Behaviors.empty).behavior({ id: 'a', typeName: 'a', shard: 0, epoch: 0, passivate() {} })",
]

describe.each([
  ['7', 'node_modules'],
  ['5.9', 'scripts/api-docs/node_modules'],
])('Behaviors.handle on TypeScript %s', (version, modules) => {
  it(
    'reports exactly one compile error, with a hint, for each sample mistake',
    { tags: 'long' },
    () => {
      const folder = join(root, `test/.examples/handle-errors-${version}`)
      const lines = [
        "import { actor, type ActorRef, Behaviors, EntityType, type HandlerForEachType, SupervisorStrategy } from 'troupe'",
        "type Command = { type: 'Add'; amount: number; replyTo: ActorRef<number> } | { type: 'Reset' }",
        ...MISTAKES.map(([, program]) => program),
        ...CORRECT,
      ]
      const compilerOptions = {
        strict: true,
        module: 'nodenext',
        target: 'esnext',
        noEmit: true,
        skipLibCheck: true,
        types: ['node'],
      }
      mkdirSync(folder, { recursive: true })
      writeFileSync(join(folder, 'app.mts'), lines.join('\n'))
      writeFileSync(
        join(folder, 'tsconfig.json'),
        JSON.stringify({ compilerOptions, files: ['app.mts'] }),
      )
      const tsc = join(root, modules, 'typescript/bin/tsc')
      const { stdout } = spawnSync(process.execPath, [tsc, '--pretty', 'false'], {
        encoding: 'utf8',
        cwd: folder,
      })

      const errors = stdout.split('\n').filter((line) => line.includes('error TS'))
      expect(errors).toEqual(MISTAKES.map(([, , cure]) => expect.stringContaining(cure)))
      expect(errors.map((line) => /\((\d+),/.exec(line)?.[1])).toEqual(
        MISTAKES.map((_, i) => `${i + 3}`),
      )
    },
  )
})
