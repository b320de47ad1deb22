import { lstatSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { root } from './repository.ts'

/** The README's installed sizes include the binaries of this platform. */
export const HAS_README_PLATFORM = process.platform === 'linux' && process.arch === 'x64'

/** Checks a cell of the README's table "What is where", whose row begins with `part`. */
export function expectReadmeSize(part: string, column: 'lines' | 'MB', measured: number) {
  const row = readFileSync(join(root, 'README.md'), 'utf8')
    .split('\n')
    .find((line) => line.startsWith(`| ${part}`))
  const cell = row?.split('|')[column === 'lines' ? 3 : 4] ?? ''
  const stated = Number.parseFloat(cell.replaceAll(',', ''))
  const cure = `The README says ${stated} ${column} for "${part}". Write ${Number(measured.toPrecision(3))} there`
  expect(Math.abs(stated / measured - 1), cure).toBeLessThanOrEqual(0.05)
}

/** Adds up the sizes of all files, which unlike `du` does not depend on the file system. */
export function megabytesIn(...folders: string[]): number {
  const entries = folders.flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((path) =>
      lstatSync(join(folder, path)),
    ),
  )
  return entries.reduce((sum, entry) => sum + (entry.isFile() ? entry.size : 0), 0) / 1e6
}

/** Lists the packages in an installed `node_modules` that only the ad server needs. */
export function adServerPackagesIn(modules: string): string[] {
  const read = (...path: string[]) => JSON.parse(readFileSync(join(...path), 'utf8'))
  const installed = read(modules, '.package-lock.json').packages
  const neededBy = (workspaces: readonly string[]) => {
    const names = new Set(
      workspaces.flatMap((folder) =>
        Object.keys(read(root, folder, 'package.json').dependencies ?? {}),
      ),
    )
    // The installed `troupe` lists the dependencies of all workspaces.
    names.delete('troupe')
    for (const name of names)
      for (const next of Object.keys(installed[`node_modules/${name}`]?.dependencies ?? {}))
        names.add(next)
    return names
  }
  const packages = readdirSync(join(root, 'packages')).map((name) => `packages/${name}`)
  return [...neededBy(['apps/ad-server']).difference(neededBy(packages))]
}
