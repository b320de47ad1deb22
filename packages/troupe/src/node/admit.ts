/** Compares a release with the store's record of shapes before it starts, and refuses one that would misread data. */
import type { Logger } from '@troupe/actor'
import { reasonOf } from '@troupe/actor/spi'
import type { PersistenceStore } from '@troupe/persistence'
import type { Definition } from '../api/entity.ts'
import { type CrashGuard, NO_GUARD } from '../crash-guard/guard.ts'
import { TroupeError } from '../errors.ts'
import { digest } from '../record/protocol.ts'
import type { Question } from '../shape/compare.ts'
import {
  type History,
  HISTORY_FORMAT,
  HISTORY_NAME,
  historyText,
  parseHistory,
  versionsOf,
} from '../shape/history.ts'
import type { Release } from '../shape/release.ts'
import { isWhole, type Sample } from '../shape/sample.ts'
import { loadOwnRecord, OWN_PREFIX } from '../store/own-record.ts'
import type { Timers } from '../timers.ts'
import { hasEntities, mayBeStored, readPendingWork, readSample } from './shape-evidence.ts'
import { READY_MS } from './start-wait.ts'

export interface AdmitOptions {
  readonly timers: Timers
  readonly log: Pick<Logger, 'warn'>
  /** Returns the crash guard for a trial of `migrate`. */
  readonly guard?: (() => CrashGuard) | undefined
  /** Whether the store is the app's own, which may reject the record's id. */
  readonly isCustom: boolean
  /** Whether the node runs under `troupe dev`, where no node of another release runs. */
  readonly isDev?: boolean | undefined
  /** The value of `ACCEPT_VARIABLE`. */
  readonly accepted?: string | undefined
}

/** A release that may start. */
export interface Admitted {
  readonly release: Release
  /** The record of shapes with this release. Undefined if the store has none, and gets none. */
  readonly history: History | undefined
}

export class ReleaseRefused extends TroupeError {}

export const ACCEPT_VARIABLE = 'TROUPE_ACCEPT_CHANGES'

/** Adds `release` to the store's record of shapes. Rejects with `ReleaseRefused` if it would misread stored data. */
export async function admit(
  store: PersistenceStore,
  release: Release,
  options: AdmitOptions,
): Promise<Admitted> {
  const { timers, log, isCustom } = options
  const deadline = timers.elapsed() + READY_MS
  for (let rejections = 0; ;) {
    let reason = 'other nodes keep changing it'
    try {
      const history = await timers.within(STORE_MS, tryToAdmit(store, release, options))
      if (history !== 'Conflict') return { release, history }
    } catch (error) {
      if (error instanceof ReleaseRefused) throw error
      reason = reasonOf(error)
      const isRejected =
        isCustom && (await timers.within(STORE_MS, lacksRecord(store)).catch(() => false))
      rejections = isRejected ? rejections + 1 : 0
      if (rejections === REJECTIONS_MAX) {
        log.warn(
          { id: OWN_PREFIX + HISTORY_NAME, reason },
          'the store rejects the record of shapes, so no release is compared with earlier ones, and only top-level fields are filled',
        )
        return { release, history: undefined }
      }
      await timers.sleep(RETRY_MS)
    }
    if (timers.isStopped || timers.elapsed() > deadline)
      throw new TroupeError(
        'START_FAILED',
        `the release could not be added to the store's record of shapes: ${reason}`,
      )
  }
}

/** Resolves with true if the store answers, and has no record of shapes. Its id sorts before those of entities. */
async function lacksRecord(store: PersistenceStore): Promise<boolean> {
  return !(await store.ids({ limit: 1_000 })).includes(OWN_PREFIX + HISTORY_NAME)
}

async function tryToAdmit(
  store: PersistenceStore,
  release: Release,
  { timers, guard, isDev = false, accepted }: AdmitOptions,
): Promise<History | 'Conflict' | undefined> {
  // A load may create a record, and an app without entity types needs none.
  if (release.definitions.size === 0 && !(await store.peek?.(OWN_PREFIX + HISTORY_NAME))?.state)
    return undefined
  const record = await loadOwnRecord(store, HISTORY_NAME, HISTORY_FORMAT)
  const [history, questions] = historyIn(record.text)
  const samples = new Map<string, Sample>()
  for (const definition of release.typesToTry(history))
    samples.set(definition.name, await readSample(store, definition, guard?.() ?? NO_GUARD))
  const olderTypes = new Set<string>()
  // If the store is in use, nodes from before the record of shapes may store any of the types at any time.
  const isInUse = record.text === undefined && (await store.ids({ limit: 1 })).length > 0
  for (const type of release.unrecordedTypes(history))
    if (isInUse || (await hasEntities(store, type))) olderTypes.add(type)
  const asked = release.start(history, {
    isDev,
    samples,
    olderTypes,
    elapsed: () => timers.elapsed(),
  })
  questions.push(...(await withEvidence(store, asked, isDev)))
  if (questions.length > 0 && !isAccepted(questions, accepted, isDev))
    throw refusal(questions, isDev)
  return (await record.replace(historyText(history))) ? history : 'Conflict'
}

/** Returns the record of shapes. If it is unreadable, returns an empty one, and the question whether to replace it. */
export function historyIn(text: string | undefined): [History, Question[]] {
  try {
    return [parseHistory(text), []]
  } catch (error) {
    const problem = `the record of shapes cannot be read: ${reasonOf(error)}. If you accept this release, it replaces that record, and is not compared`
    return [parseHistory(undefined), [{ type: OWN_PREFIX + HISTORY_NAME, name: '', text: problem }]]
  }
}

/** Leaves out the questions about what the store does not hold. */
async function withEvidence(
  store: PersistenceStore,
  questions: readonly Question[],
  isDev: boolean,
): Promise<Question[]> {
  const types = new Set(
    questions.flatMap(({ type, needs }) => (typeof needs === 'object' ? type : [])),
  )
  const pending = types.size > 0 ? await readPendingWork(store, types) : undefined
  const matters = async ({ type, path, needs }: Question): Promise<boolean | undefined> => {
    if (typeof needs === 'object') return pending?.has(`${type} ${needs.work}`)
    if (needs === 'Entities') return await hasEntities(store, type)
    // In production, the running nodes may store the field at any time.
    if (!isDev) return true
    return needs !== 'Nodes' && (path === undefined || (await mayBeStored(store, type, path)))
  }
  const open: Question[] = []
  for (const question of questions) if (await matters(question)) open.push(question)
  return open
}

/**
 * Throws if `release` lowers the version of a type while each serving node runs a higher one. `serving` has the versions
 * of the members with the same roles. If the release may start, logs an error for each type that it cannot fully read.
 */
export async function refuseLowerVersion(
  store: PersistenceStore,
  { release, history }: Admitted,
  serving: readonly Readonly<Record<string, number>>[],
  log?: Pick<Logger, 'error'>,
): Promise<void> {
  const questions: Question[] = []
  const isLower = ({ name, version }: Definition): boolean =>
    history !== undefined && versionsOf(history, name).some((each) => each > version)
  for (const definition of release.definitions.values().filter(isLower)) {
    const { name: type, version } = definition
    const { entities: sample } = await readSample(store, definition, NO_GUARD)
    const hasNewer = sample.some((each) => (each.version ?? 0) > version)
    if (!hasNewer && isWhole(sample)) continue
    const others = serving.flatMap((versions) =>
      Object.hasOwn(versions, type) ? (versions[type] as number) : [],
    )
    if (others.length > 0 && others.every((each) => each > version)) {
      const text = `this release has version ${version}, and the running nodes have version ${Math.max(...others)}. Calls to the entities that they have stored would fail with STATE_TOO_NEW. Deploy a corrected release with their version. To go back all the same, stop every node first`
      questions.push({ type, name: '', text })
    } else if (hasNewer)
      log?.error(
        { entity: type, version },
        'the store has entities of a later version, whose calls fail on this node with STATE_TOO_NEW',
      )
  }
  if (questions.length > 0) throw new ReleaseRefused('START_FAILED', linesOf(questions).join('\n'))
}

/** `accepted` lists digests of refusals. Only `troupe dev` also takes `all`. */
function isAccepted(questions: readonly Question[], accepted = '', isDev: boolean): boolean {
  const listed = accepted.split(/[\s,]+/)
  return listed.includes(digestOf(questions)) || (isDev && listed.includes('all'))
}

function refusal(questions: readonly Question[], isDev: boolean): ReleaseRefused {
  const last = isDev
    ? `If no data of this store matters, add ${ACCEPT_VARIABLE}=all to .env. Production ignores that value.`
    : `To accept exactly these changes without a new build, set ${ACCEPT_VARIABLE}=${digestOf(questions)}.`
  return new ReleaseRefused('START_FAILED', [...linesOf(questions), last].join('\n'))
}

function linesOf(questions: readonly Question[]): string[] {
  const head =
    'this release would misread stored data, so it has not started, and no data has changed:'
  return [head, ...questions.map(({ type, text }) => `- ${type}: ${text}.`)]
}

function digestOf(questions: readonly Question[]): string {
  const text = JSON.stringify(linesOf(questions).sort())
  return Buffer.from(digest(text), 'base64url').toString('hex', 0, 6)
}

/** The timeout of one pass over the record of shapes, with the reads that it needs. */
export const STORE_MS = 30_000
const RETRY_MS = 500
const REJECTIONS_MAX = 5
