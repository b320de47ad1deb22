import { nodePlatform } from '@troupe/actor'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const textOf = (content: Uint8Array | undefined): string | undefined =>
  content && new TextDecoder().decode(content)

describe('the disk API of nodePlatform', () => {
  let folder: string

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'troupe-disk-'))
  })
  afterEach(() => rmSync(folder, { recursive: true, force: true }))

  const diskIn = (name: string) => nodePlatform({ folder: join(folder, name) }).disk

  it('creates its folder on the first write, not on a read', async () => {
    const disk = diskIn('data')

    expect(await disk.read('shard/1')).toBeUndefined()
    expect(existsSync(join(folder, 'data'))).toBe(false)
    await disk.replace('shard/1', bytes('x'))

    expect(readFileSync(join(folder, 'data/shard/1'), 'utf8')).toBe('x')
  })

  it('reads data that another instance wrote to the same folder', async () => {
    await diskIn('data').replace('a', bytes('one'))
    await diskIn('data').append('a', bytes(' two'))

    expect(textOf(await diskIn('data').read('a'))).toBe('one two')
  })

  it("replaces a file's whole content, and leaves no temporary file", async () => {
    const disk = diskIn('data')

    await disk.replace('a', bytes('a long old content'))
    await disk.replace('a', bytes('new'))

    expect(textOf(await disk.read('a'))).toBe('new')
    expect(readdirSync(join(folder, 'data'))).toEqual(['a'])
  })

  it('ignores a temporary file left by a crashed replace, and removes that file on the next replace', async () => {
    const disk = diskIn('data')
    await disk.replace('a', bytes('old'))
    writeFileSync(join(folder, 'data/a.new'), 'half of the ne')

    expect(textOf(await disk.read('a'))).toBe('old')
    await disk.replace('a', bytes('new'))

    expect(textOf(await disk.read('a'))).toBe('new')
    expect(readdirSync(join(folder, 'data'))).toEqual(['a'])
  })

  it('runs operations in call order even if the caller does not await them', async () => {
    const disk = diskIn('data')

    const all = [
      disk.append('log', bytes('1')),
      disk.append('log', bytes('2')),
      disk.replace('log', bytes('0')),
      disk.append('log', bytes('3')),
    ]
    const read = disk.read('log')

    expect(textOf(await read)).toBe('03')
    await Promise.all(all)
  })

  it('keeps working after an operation fails', async () => {
    const disk = diskIn('data')
    await disk.replace('a', bytes('x'))

    await expect(disk.replace('a/b', bytes('y'))).rejects.toThrow(/EEXIST|ENOTDIR/)

    expect(textOf(await disk.read('a'))).toBe('x')
  })

  it('removes a file, and does not fail if the file is already gone', async () => {
    const disk = diskIn('data')
    await disk.replace('a', bytes('x'))

    await disk.remove('a')
    await disk.remove('a')

    expect(await disk.read('a')).toBeUndefined()
  })
})
