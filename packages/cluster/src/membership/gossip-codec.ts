import { VersionVector } from '@troupe/crdt'
import type { ByteReader, ByteWriter, Codec } from '@troupe/crdt/wire'
import { type Gossip, membersOf, seenOf } from './gossip.ts'
import { malformed, readCount, readMembers, writeCount, writeMembers } from './members-codec.ts'
import type { Roster } from './members.ts'
import { type Observations, Reachability } from './reachability.ts'
import { Seen } from './seen.ts'

/**
 * A whole view in bytes. Members come once, in order; everywhere else they are named by their place,
 * and who has seen the view is a bit for each: a thousand nodes take about 45 KB, most of it addresses
 * and uids.
 */
export const gossipCodec: Codec<Gossip> = {
  write: (writer, gossip) => {
    const members = membersOf(gossip)
    const { places } = members.roster
    const place = (key: string): number => places.get(key) ?? -1
    writeMembers(writer, members)
    writer.raw(seenOf(gossip).bits)
    writeCount(writer, gossip.version.size)
    for (const [key, steps] of gossip.version.entries()) {
      writeKey(writer, key, place)
      writer.uint(steps)
    }
    writeCount(writer, gossip.reachability.rows.size)
    for (const [observer, row] of gossip.reachability.rows) {
      writeKey(writer, observer, place)
      writer.uint(row.version)
      writeKeys(writer, row.unreachable, place)
      writeKeys(writer, row.terminated ?? NOBODY, place)
    }
    writeCount(writer, gossip.tombstones.size)
    for (const [key, at] of gossip.tombstones) {
      writer.string(key)
      writer.uint(at)
    }
  },
  read: (reader) => {
    const members = readMembers(reader)
    const { roster } = members
    const seen = Seen.from(roster, reader.raw((roster.keys.length + 7) >>> 3).slice())
    if (seen === undefined) throw malformed('seen by an unknown member')
    const version = VersionVector.of(readMap(reader, roster, () => reader.uint()))
    const reachability = new Reachability(
      readMap(reader, roster, (): Observations => {
        const row = reader.uint()
        const unreachable = readKeys(reader, roster)
        return { version: row, unreachable, terminated: readKeys(reader, roster) }
      }),
    )
    return { members, seen, reachability, version, tombstones: readTombstones(reader) }
  },
}

// ---- keys ----

/** The place of a member and one, or 0 and the key of somebody who is none. */
function writeKey(writer: ByteWriter, key: string, placeOf: (key: string) => number): void {
  const place = placeOf(key)
  writer.uint(place < 0 ? 0 : place + 1)
  if (place < 0) writer.string(key)
}

function readKey(reader: ByteReader, { keys }: Roster): string {
  const place = reader.uint()
  if (place === 0) return reader.string(KEY_BYTES_MAX)
  const key = keys[place - 1]
  if (key === undefined) throw malformed('a member that is not in the list')
  return key
}

function writeKeys(
  writer: ByteWriter,
  keys: ReadonlySet<string>,
  placeOf: (key: string) => number,
): void {
  writeCount(writer, keys.size)
  for (const key of keys) writeKey(writer, key, placeOf)
}

function readKeys(reader: ByteReader, roster: Roster): ReadonlySet<string> {
  const count = readCount(reader)
  if (count === 0) return NOBODY
  const keys = new Set<string>()
  for (let left = count; left > 0; left--) keys.add(readKey(reader, roster))
  return keys
}

function readMap<T>(reader: ByteReader, roster: Roster, value: () => T): ReadonlyMap<string, T> {
  const entries = new Map<string, T>()
  for (let left = readCount(reader); left > 0; left--) {
    const key = readKey(reader, roster)
    if (entries.has(key)) throw malformed('duplicate key')
    entries.set(key, value())
  }
  return entries
}

function readTombstones(reader: ByteReader): ReadonlyMap<string, number> {
  const tombstones = new Map<string, number>()
  for (let left = readCount(reader); left > 0; left--) {
    tombstones.set(reader.string(KEY_BYTES_MAX), reader.uint())
  }
  return tombstones
}

const NOBODY: ReadonlySet<string> = new Set()
const KEY_BYTES_MAX = 400
