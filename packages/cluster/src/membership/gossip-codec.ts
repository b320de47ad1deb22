import { VersionVector } from '@troupe/crdt'
import { type ByteReader, type ByteWriter, type Codec, WireError } from '@troupe/crdt/wire'
import { nodeKey, uniqueAddressCodec } from '../node-address.ts'
import { type Gossip, type Members, MEMBERS_MAX, membersOf } from './gossip.ts'
import {
  APP_VERSION_NONE,
  type Member,
  MEMBER_STATUSES,
  statusRank,
  UP_NUMBER_NONE,
} from './member.ts'
import { type Observations, Reachability } from './reachability.ts'

/**
 * Encodes a whole membership view. Members are written once, in order, and then referenced by index; `seen` takes one
 * bit per member. A thousand nodes take about 45 KB, mostly addresses and uids.
 */
export const gossipCodec: Codec<Gossip> = {
  write: (writer, gossip) => {
    const places = new Map([...gossip.members.keys()].map((key, i) => [key, i]))
    const place = (key: string): number => places.get(key) ?? -1
    writeMembers(writer, membersOf(gossip))
    writer.raw(encodeSeenBits(gossip))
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
      writeKeys(writer, row.terminated ?? NO_KEYS, place)
    }
    writeCount(writer, gossip.tombstones.size)
    for (const [key, at] of gossip.tombstones) {
      writer.string(key)
      writer.uint(at)
    }
  },
  read: (reader) => {
    const members = readMembers(reader)
    const roster = [...members.keys()]
    const seen = seenFromBits(roster, reader.raw(Math.ceil(members.size / 8)))
    if (seen === undefined) throw malformedError('seen by an unknown member')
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

// ---- members ----

/** Writes a table of the distinct roles and app versions, then the members, which reference it by index. */
function writeMembers(writer: ByteWriter, list: readonly Member[]): void {
  const words = new Map<string, number>()
  for (const { roles, appVersion = APP_VERSION_NONE } of list) {
    for (const role of roles) if (!words.has(role)) words.set(role, words.size)
    if (!words.has(appVersion)) words.set(appVersion, words.size)
  }
  writeCount(writer, words.size)
  for (const word of words.keys()) writer.string(word)
  writeCount(writer, list.length)
  for (const { node, status, roles, upNumber, isReplaced, appVersion } of list) {
    uniqueAddressCodec.write(writer, node)
    writer.byte(2 * statusRank(status) + Number(isReplaced))
    writer.uint(upNumber === UP_NUMBER_NONE ? 0 : upNumber)
    writer.uint(words.get(appVersion ?? APP_VERSION_NONE) ?? 0)
    writer.uint(roles.length)
    for (const role of roles) writer.uint(words.get(role) ?? 0)
  }
}

function readMembers(reader: ByteReader): Members {
  const words: string[] = []
  for (let count = readCount(reader); count > 0; count--) words.push(reader.string(WORD_BYTES_MAX))
  const readWord = (): string => {
    const word = words[reader.uint()]
    if (word === undefined) throw malformedError('a role that is not in the list')
    return word
  }
  const members = new Map<string, Member>()
  let previous = ''
  for (let count = readCount(reader); count > 0; count--) {
    const node = uniqueAddressCodec.read(reader)
    const key = nodeKey(node)
    if (key <= previous) throw malformedError('members out of order')
    previous = key
    const state = reader.byte()
    const status = MEMBER_STATUSES[state >>> 1]
    if (status === undefined) throw malformedError('an unknown status')
    const isReplaced = (state & 1) === 1
    const upNumber = reader.uint() || UP_NUMBER_NONE
    const appVersion = readWord()
    const roles: string[] = []
    for (let left = reader.uint(ROLES_MAX); left > 0; left--) roles.push(readWord())
    members.set(key, { node, status, roles, appVersion, upNumber, isReplaced })
  }
  return members
}

// ---- seen ----

/** Encodes `seen` for a `Status` message: one bit per member, or empty once all have seen the view. */
export function encodeSeen(gossip: Gossip): Uint8Array {
  return gossip.seen.size === gossip.members.size ? new Uint8Array() : encodeSeenBits(gossip)
}

/** The inverse of `encodeSeen`; undefined if the bits do not fit the members of the view. */
export function decodeSeen(
  { members }: Gossip,
  brief: Uint8Array,
): ReadonlySet<string> | undefined {
  return brief.length === 0 ? new Set(members.keys()) : seenFromBits([...members.keys()], brief)
}

function encodeSeenBits({ members, seen }: Gossip): Uint8Array {
  const bits = new Uint8Array(Math.ceil(members.size / 8))
  for (const [place, key] of [...members.keys()].entries()) {
    if (seen.has(key)) bits[place >>> 3] = (bits[place >>> 3] ?? 0) | (1 << (place & 7))
  }
  return bits
}

function seenFromBits(roster: Roster, bits: Uint8Array): ReadonlySet<string> | undefined {
  const unused = 8 * bits.length - roster.length
  if (unused < 0 || unused > 7 || (bits.at(-1) ?? 0) >>> (8 - unused) !== 0) return undefined
  return new Set(roster.filter((_, place) => ((bits[place >>> 3] ?? 0) & (1 << (place & 7))) !== 0))
}

// ---- keys ----

/** The keys of the members, in order. */
type Roster = readonly string[]

/** Writes a member's index plus one, or 0 followed by the key of a non-member. */
function writeKey(writer: ByteWriter, key: string, placeOf: (key: string) => number): void {
  const place = placeOf(key)
  writer.uint(place < 0 ? 0 : place + 1)
  if (place < 0) writer.string(key)
}

function readKey(reader: ByteReader, roster: Roster): string {
  const place = reader.uint()
  if (place === 0) return reader.string(KEY_BYTES_MAX)
  const key = roster[place - 1]
  if (key === undefined) throw malformedError('a member that is not in the list')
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
  if (count === 0) return NO_KEYS
  const keys = new Set<string>()
  for (let left = count; left > 0; left--) keys.add(readKey(reader, roster))
  return keys
}

function readMap<T>(reader: ByteReader, roster: Roster, value: () => T): ReadonlyMap<string, T> {
  const entries = new Map<string, T>()
  for (let left = readCount(reader); left > 0; left--) {
    const key = readKey(reader, roster)
    if (entries.has(key)) throw malformedError('duplicate key')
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

// ---- bounds ----

function writeCount(writer: ByteWriter, count: number): void {
  if (count > MEMBERS_MAX) throw new WireError('NOT_ENCODABLE', `more than ${MEMBERS_MAX} members`)
  writer.uint(count)
}

function readCount(reader: ByteReader): number {
  return reader.uint(Math.min(MEMBERS_MAX, reader.remaining))
}

function malformedError(message: string): WireError {
  return new WireError('MALFORMED', message)
}

/** The size limit of a role or app version. */
export const WORD_BYTES_MAX = 100
export const ROLES_MAX = 100
const NO_KEYS: ReadonlySet<string> = new Set()
const KEY_BYTES_MAX = 400
