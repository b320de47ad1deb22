/** All code that a page can reach runs in Safari 17, the oldest supported browser. */
import { build, transform } from 'esbuild'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'

const root = resolve(import.meta.dirname, '../..')
const TAG = 'apps/ad-server/page/ad.js'
const ENTRIES = [
  ...['client', 'edge/index', 'layers/crdt', 'layers/crdt-wire'].map(
    (name) => `packages/troupe/src/${name}.ts`,
  ),
  TAG,
]
/** The parts of TypeScript's library that Safari 17.0 has. */
const LIB = ['es2023', 'es2024.string', 'es2024.regexp', 'es2025.collection', 'dom']
/** Later additions that the types cannot exclude, because `dom` and the types of Node.js declare them. */
const LATER_APIS =
  /AbortSignal\.any\(|URL\.parse\(|\.checkVisibility\(|(response|blob)\.bytes\(|requestIdleCallback\(|scheduler\.|Float16|DisposableStack|SuppressedError|ReadableStream\.from|of \w+\.body\b/

const { metafile, outputFiles } = await build({
  absWorkingDir: root,
  entryPoints: ENTRIES,
  outdir: 'out',
  conditions: ['@troupe/source'],
  bundle: true,
  format: 'esm',
  metafile: true,
  write: false,
})
const reached = new Set(
  Object.values(metafile.outputs).flatMap(({ inputs }) => Object.keys(inputs)),
)
const sources = [...reached].filter((path) => !path.includes('node_modules'))

describe('code for browsers', () => {
  it('has no syntax that Safari 17 lacks', async () => {
    // Safari has these escapes. esbuild rewrites them for any target that may have an older version of Unicode.
    const supported = { 'regexp-unicode-property-escapes': true }
    const lowered = async (text: string, target: string) =>
      (await transform(text, { target, supported })).code
    for (const { text } of outputFiles)
      expect(await lowered(text, 'safari17')).toBe(await lowered(text, 'esnext'))
  })

  it('calls no web API that Safari 17 lacks', () => {
    expect(sources.length).toBeGreaterThan(50)
    expect(
      sources.flatMap((path) => LATER_APIS.exec(read(path))?.[0].concat(` in ${path}`) ?? []),
    ).toEqual([])
  })

  it('uses a built-in that Safari 17 lacks only through ?.', { tags: 'long' }, () => {
    const folder = mkdtempSync(join(root, 'node_modules/.troupe-browsers-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const sample = join(folder, 'sample.ts')
    writeFileSync(
      sample,
      'new Uint8Array().toBase64(), new Set().values().map, Iterator.from, Object.groupBy',
    )
    /** Lists the lines that do not compile with `lib`. */
    const errorsWith = (lib: readonly string[], files: readonly string[]): string[] => {
      const compilerOptions = {
        lib,
        noEmit: true,
        checkJs: true,
        composite: false,
        isolatedDeclarations: false,
      }
      const config = { extends: join(root, 'tsconfig.base.json'), compilerOptions, files }
      writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config))
      const tsc = join(root, 'node_modules/typescript/bin/tsc')
      const { stdout } = spawnSync(process.execPath, [tsc, '-p', folder], {
        cwd: root,
        encoding: 'utf8',
      })
      return Array.from(stdout.matchAll(/^(\S+)\((\d+),(\d+)\): error/gm))
        .filter(([, path = '']) => files.includes(resolve(root, path)))
        .map(
          ([, path = '', line, column]) =>
            `${path}:${line}: ${read(path)
              .split('\n')
              [Number(line) - 1]?.slice(Number(column) - 1)}`,
        )
    }
    // The tag has no type annotations, so it has errors with any library.
    const usual = new Set(errorsWith(['esnext', 'dom'], [join(root, TAG)]))

    const errors = errorsWith(LIB, [sample, ...sources.map((path) => join(root, path))]).filter(
      (error) => !usual.has(error) && !HARMLESS.test(error),
    )

    const isOfSample = (error: string) => error.includes('sample.ts')
    expect(errors.filter(isOfSample)).toHaveLength(4)
    expect(errors.filter((error) => !isOfSample(error))).toEqual([])
  })
})

/** An optional call, or one of the types of `Temporal`. */
const HARMLESS = /^\S+ (\w+\?\.|Temporal\.\w+>? \|)/

function read(path: string): string {
  return readFileSync(resolve(root, path), 'utf8')
}
