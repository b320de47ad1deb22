import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { root } from '../../repo/repository.ts'
import { succeed } from '../support/troupe-command.ts'

const DAYS_MIN = 14

/** Teams set a minimum release age, and their install fails if no version in a range is old enough. */
it(
  `the lowest version of each dependency that users install is at least ${DAYS_MIN} days old`,
  { timeout: 400_000 },
  async () => {
    const project = mkdtempSync(join(tmpdir(), 'troupe-ages-'))
    onTestFinished(() => rmSync(project, { recursive: true, force: true }))
    await succeed(project, [process.execPath, join(root, 'packages/troupe/bin/troupe.js'), 'init'])
    const read = (...path: string[]) =>
      JSON.parse(readFileSync(join(...path, 'package.json'), 'utf8'))
    const inside = (parent: string) =>
      readdirSync(join(root, parent))
        .filter((name) => existsSync(join(root, parent, name, 'package.json')))
        .map((name) => read(root, parent, name))
    const ranges = [
      ...[read(root), ...inside('packages')].flatMap((each) => [
        each.dependencies,
        each.optionalDependencies,
      ]),
      ...[read(project), ...inside('examples')].flatMap((each) => [
        each.dependencies,
        each.optionalDependencies,
        each.devDependencies,
      ]),
    ].flatMap((each) => Object.entries<string>(each ?? {}))
    const floors = new Set(
      ranges
        .filter(([name]) => !/^@?troupe\b/.test(name))
        .map(([name, range]) => `${name} ${/[\d.]+/.exec(range)![0]}`),
    )

    const young: string[] = []
    for (const floor of floors) {
      const [name = '', version = ''] = floor.split(' ')
      const reply = JSON.parse(
        await succeed(project, ['npm', 'view', name, 'time', '--json', '--silent']),
      )
      // npm 12 replies with a list.
      const days = (Date.now() - Date.parse([reply].flat()[0][version])) / 86_400_000
      if (!(days >= DAYS_MIN)) young.push(`${floor}: ${Math.floor(days)} days`)
    }

    expect(floors.size).toBeGreaterThan(25)
    expect(young).toEqual([])
  },
)
