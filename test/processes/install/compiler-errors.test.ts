import { spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { root } from '../../repo/repository.ts'

// The page's own snippets, each in a file of its own behind the page's protocol, are compiled once.
const folder = join(root, 'test/.examples/compiler-errors')
const page = readFileSync(join(root, 'docs/operating/troubleshooting.md'), 'utf8')
const blocks = [...page.matchAll(/^```(\S+) ?(\w*)\n([\s\S]*?)^```$/gm)].map(
  ([, language, kind, text = '']) => ({ kind: kind === '' ? language : kind, text }),
)
const protocol = blocks.find(({ kind }) => kind === 'protocol')?.text ?? ''
const snippets = blocks.flatMap(({ kind, text }, index) =>
  kind === 'mistake' || kind === 'repair'
    ? { kind, file: `${kind}-${index}.ts`, text, said: blocks[index + 1] }
    : [],
)

describe('the compiler error examples in docs/operating/troubleshooting.md', () => {
  const said = compile()

  it('include more than five faulty snippets and at least one fixed snippet', () => {
    expect(snippets.filter(({ kind }) => kind === 'mistake').length).toBeGreaterThan(5)
    expect(snippets.filter(({ kind }) => kind === 'repair').length).toBeGreaterThan(0)
    expect(said.get('protocol.ts')).toBeUndefined()
  })

  it.each(snippets.filter(({ kind }) => kind === 'mistake'))(
    "quote the compiler's actual output for each mistake: $text",
    ({ file, said: quoted }) => {
      expect(quoted?.kind).toBe('text')
      expect(said.get(file)).toBe(quoted?.text)
    },
  )

  it.each(snippets.filter(({ kind }) => kind === 'repair'))(
    'are followed by fixes that compile: $text',
    ({ file }) => {
      expect(said.get(file)).toBeUndefined()
    },
  )
})

/** What the repository's compiler says, by file, without the places. */
function compile(): ReadonlyMap<string, string> {
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  const config = {
    extends: '../../tsconfig.json',
    compilerOptions: {
      rootDir: '../../..',
      incremental: false,
      tsBuildInfoFile: null,
      noUnusedLocals: false,
      noUnusedParameters: false,
    },
    include: ['*.ts'],
    references: [],
  }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config))
  writeFileSync(join(folder, 'protocol.ts'), `${protocol}\nexport {}\n`)
  for (const { file, text } of snippets) {
    writeFileSync(join(folder, file), `${protocol}\n${text}\nexport {}\n`)
  }
  const { stdout } = spawnSync(
    process.execPath,
    [join(root, 'node_modules/typescript/bin/tsc'), '-p', folder, '--pretty', 'false'],
    { encoding: 'utf8', cwd: folder },
  )
  const byFile = new Map<string, string>()
  let file = ''
  for (const line of stdout.split('\n').filter((each) => each !== '')) {
    const [, at, text = line] = /^(.+?)\(\d+,\d+\): error (TS.*)$/.exec(line) ?? []
    file = at ?? file
    byFile.set(file, `${byFile.get(file) ?? ''}${text}\n`)
  }
  return byFile
}
