import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { reasonOf } from '@troupe/actor/spi'
import { LmdbPages, type LmdbTree } from '@troupe/storage'
import { lmdbLayout } from '@troupe/persistence/lmdb/spi'
import { DamagedCopy, type Slots } from '@troupe/replicator/spi'
import type { Key } from './items.ts'

export function keyFileOf(slot: string): string {
  return `keys-${encodeURIComponent(slot)}.mdb`
}

/** Lists the slots that have a file. It ignores a file that no slot is named after, such as `keys-a copy.mdb`. */
export function slotsIn(folder: string): string[] {
  return (existsSync(folder) ? readdirSync(folder) : []).flatMap((name) => {
    const slot = /^keys-((?:[\w.!~*'()-]|%[\dA-F]{2})+)\.mdb$/.exec(name)?.[1]
    return slot === undefined ? [] : decodeURIComponent(slot)
  })
}

/** Reads the durable keys in the other node slots of a folder. */
export function folderSlots(folder: string, own: string): Slots {
  return {
    own,
    load: (slot) => readKeyFile(folder, slot, Infinity),
    async headers() {
      const headers = new Map<string, Uint8Array>()
      for (const slot of slotsIn(folder).filter((each) => each !== own)) {
        try {
          const records = await readKeyFile(folder, slot, 1)
          if (records.size > 0) headers.set(slot, records.get(0) ?? new Uint8Array())
        } catch (error) {
          if (!(error instanceof DamagedCopy)) throw error
          headers.set(slot, new Uint8Array())
        }
      }
      return headers
    },
  }
}

/** Reads the first `countMax` records of a slot. */
async function readKeyFile(
  folder: string,
  slot: string,
  countMax: number,
): Promise<ReadonlyMap<number, Uint8Array>> {
  const records = new Map<number, Uint8Array>()
  let reader: KeyReader | undefined
  try {
    reader = new KeyReader(folder, slot)
    for (const { number, bytes } of reader.news()) {
      if (records.set(number, bytes).size === countMax) break
      if (records.size % RECORDS_PER_TURN === 0) await setImmediate()
    }
    return records
  } catch (cause) {
    const { code, syscall } = cause as NodeJS.ErrnoException
    const mayPass = (syscall !== undefined && !NO_FILE.test(code ?? '')) || code === 'EBUSY'
    throw mayPass ? cause : new DamagedCopy(reasonOf(cause), { cause })
  } finally {
    reader?.pages.close()
  }
}

/**
 * Reads a running node's durable key file, which has no gate lock and so must not be opened with `lmdb`.
 *
 * A node numbers its records in ascending order, and deletes a record only when a later record replaces it. So reading
 * to the end misses no data. Exporting a replaced record is harmless, because records are merged on load.
 */
export class KeyReader {
  readonly pages: LmdbPages
  readonly #slot: string
  #last: Buffer | undefined

  constructor(folder: string, slot: string) {
    this.pages = new LmdbPages(join(folder, keyFileOf(slot)))
    this.#slot = slot
  }

  get hasRecords(): boolean {
    return this.#last !== undefined
  }

  *news(): Generator<Key> {
    for (let isAtEnd = false; !isAtEnd;) {
      const step = this.pages.readLatest((main) => this.#step(main))
      for (const [key, bytes] of step.found) {
        this.#last = key
        const number = lmdbLayout.numberOfKey(key)
        if (!Number.isSafeInteger(number)) throw this.pages.damagedError()
        yield { kind: 'key', slot: this.#slot, number, bytes }
      }
      isAtEnd = step.isAtEnd
    }
  }

  /** Reads a small batch, because a commit by the node during the read forces a retry. */
  #step(main: LmdbTree): { found: [key: Buffer, value: Buffer][]; isAtEnd: boolean } {
    const found: [Buffer, Buffer][] = []
    const cursor = this.pages.cursor(main, this.#last)
    if (this.#last !== undefined && cursor.key?.equals(this.#last) === true) cursor.next()
    for (let bytes = 0; cursor.key !== undefined && bytes < STEP_BYTES; cursor.next()) {
      const value = cursor.value()
      found.push([cursor.key, value])
      bytes += value.length + 100
    }
    return { found, isAtEnd: cursor.key === undefined }
  }
}

/** The errors of the operating system that mean there is no copy. After any other, such as EIO, it may still be whole. */
const NO_FILE = /^(EISDIR|ENOENT)$/
const RECORDS_PER_TURN = 1_000
const STEP_BYTES = 8_192
