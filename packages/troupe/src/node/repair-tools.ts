import { ActorError, type ActorRef } from '@troupe/actor'
import type { Peeked } from '@troupe/persistence'
import { isUtf8 } from 'node:buffer'
import type { Environment } from '../entity/environment.ts'
import { shapeOf } from '../entity/rewrite.ts'
import { toError } from '../record/to-error.ts'
import type { Command, Repair, Reply } from '../record/protocol.ts'
import { decodeRecord, qualified, type Target } from '../record/record.ts'
import { TroupeError } from '../errors.ts'
import { CALL_TIMEOUT_MS } from '../client/handles.ts'
import type {
  RawBytes,
  RawPage,
  RawRecord,
  Repaired,
  RepairRequest,
  WorkItem,
  WorkPage,
  WorkQuery,
} from '../client/repair-reports.ts'
import { workIdOf } from '../record/work/work-items.ts'
import { listWork, readWork } from './work-reader.ts'

/**
 * Serves operators' commands to inspect and repair stored entities. It reads the store directly, but sends changes to
 * the entity's owner.
 */
export class RepairTools {
  readonly #environment: Environment

  constructor(environment: Environment) {
    this.#environment = environment
  }

  async serve(request: RepairRequest): Promise<unknown> {
    const { persistence } = this.#environment
    if (!persistence.canPeek && request.action !== 'Rewrite')
      throw refused('the store has no peek() method; implement it, or use a built-in store')
    try {
      return await this.#serve(request)
    } catch (cause) {
      if (cause instanceof TroupeError) throw cause
      const { code, message } = cause as NodeJS.ErrnoException
      if (code === 'INVALID_ID') throw new TroupeError('INVALID_ENTITY_ID', message, { cause })
      throw new TroupeError('STATE_UNREADABLE', `cannot read the store: ${message}`, { cause })
    }
  }

  #serve(request: RepairRequest): Promise<unknown> {
    if (request.action === 'List') return this.#list(request.query)
    const entity = { type: this.#nameOf(request.type), id: request.id }
    switch (request.action) {
      case 'Record':
        return this.#record(entity)
      case 'Rows':
        return this.#rows(entity, request.after)
      case 'Events':
        return this.#events(entity, request.after)
      case 'Rewrite':
        return this.#rewrite(entity)
      case 'Purge':
        return this.#purge(entity, request.generation)
      case 'Retry':
      case 'Drop':
        return this.#edit(entity, request.action, request.workId)
    }
  }

  /**
   * Returns a type's name in the store. An unknown name passes, because the store may hold types that the app no longer
   * has.
   */
  #nameOf(type: string): string {
    return this.#environment.caller.types.get(type)?.definition.name ?? type
  }

  async #list(query: WorkQuery): Promise<WorkPage> {
    const { persistence, caller } = this.#environment
    const type = query.type && this.#nameOf(query.type)
    // Reject a mistyped type name, rather than return an empty list.
    if (type !== undefined && (await persistence.ids({ tag: type, limit: 1 })).length === 0)
      caller.type(type)
    return await listWork(this.#environment, { ...query, type })
  }

  async #peek({ type, id }: Target): Promise<Peeked> {
    const stored = await this.#environment.persistence.peek(qualified(type, id))
    if (stored.revision > 0) return stored
    this.#environment.caller.ref(type, id)
    throw new TroupeError('NOT_FOUND', `nothing is stored for ${type}/${id}; check the id`)
  }

  async #record(entity: Target): Promise<RawRecord> {
    const { revision, generation, tags, state } = await this.#peek(entity)
    const [version, record] = state ? [state.version, rawOf(state.bytes)] : [null, null]
    return { type: entity.type, revision, generation, version, tags, record }
  }

  async #rows({ type, id }: Target, after: string | undefined): Promise<RawPage> {
    const { persistence } = this.#environment
    if (!persistence.hasRows) return []
    const from = after === undefined ? '' : `${after}\0`
    const range = { from, to: '\u{10FFFF}', limit: 1_000, bytesMax: 1024 * 1024 }
    const rows = await persistence.rowRange(qualified(type, id), range)
    return rows.map(({ key, bytes }) => [key, rawOf(bytes)])
  }

  async #events({ type, id }: Target, after: number): Promise<RawPage> {
    const events = await this.#environment.persistence.events(qualified(type, id), after, 16)
    return events.map(({ revision, bytes }) => [revision, rawOf(bytes)])
  }

  async #rewrite(entity: Target): Promise<Repaired> {
    const { caller, timers } = this.#environment
    const shape = shapeOf(caller.type(entity.type).definition)
    const create = (replyTo: ActorRef<Reply>): Command => ({ type: 'Rewrite', shape, replyTo })
    await this.#repeat(entity, create, timers.elapsed())
    return { isApplied: true }
  }

  async #purge(entity: Target, generation: number): Promise<Repaired> {
    const { persistence } = this.#environment
    if (!this.#environment.mayUseRows)
      throw refused(
        persistence.hasRows
          ? "the store did not pass the probe of its rows, so no entity is removed; see the warning at this node's start"
          : 'the store cannot remove an entity; implement PersistenceStore.rows, or use a built-in store',
      )
    const stored = await persistence.peek(qualified(entity.type, entity.id))
    if (stored.revision === 0 || stored.generation !== generation) return { isApplied: false }
    return await this.#askOwner(entity, { action: 'Purge', generation })
  }

  async #edit(entity: Target, action: 'Retry' | 'Drop', workId: string): Promise<Repaired> {
    const first = await this.#firstSend(entity, workId)
    if (action === 'Retry' && first !== undefined) {
      // If the send has crashed nodes, its target entity may also be postponing it. So give the `Retry` command to that
      // entity too.
      const slash = first.key.indexOf('/')
      const target = { type: first.key.slice(0, slash), id: first.key.slice(slash + 1) }
      if (await this.#postpones(target, first.workId))
        await this.#askOwner(target, { action, workId: first.workId })
    }
    return await this.#askOwner(entity, { action, workId })
  }

  /**
   * If `workId` is a send, returns the oldest queued send to the same target. Returns undefined for a reminder or task.
   * Rejects for an unknown id.
   */
  async #firstSend(entity: Target, workId: string): Promise<WorkItem | undefined> {
    const { type, id } = entity
    await this.#peek(entity)
    let damage: string | undefined
    // Read twice, because the first read can miss an item that is moving between the entity's record and its rows.
    for (let reads = 0; reads < 2; reads++) {
      const found = await readWork(this.#environment, { id: qualified(type, id), dueAt: 0 })
      const item = found.items.find((each) => each.workId === workId)
      if (item !== undefined && item.kind !== 'send') return undefined
      if (item !== undefined)
        return found.items.find(({ kind, key }) => kind === 'send' && key === item.key)
      ;({ damage } = found)
    }
    if (damage !== undefined) throw new TroupeError('STATE_UNREADABLE', damage)
    throw new TroupeError(
      'NOT_FOUND',
      `${type}/${id} has no stored work ${workId}; it may have run or been dropped. List the current ids with troupe work`,
    )
  }

  async #postpones({ type, id }: Target, workId: string): Promise<boolean> {
    const { state } = await this.#environment.persistence.peek(qualified(type, id))
    try {
      const { suspects = [] } = state ? decodeRecord(state, id) : {}
      return suspects.some(({ callId }) => workIdOf(callId) === workId)
    } catch {
      return false
    }
  }

  async #askOwner({ type, id }: Target, repair: Repair): Promise<Repaired> {
    const { caller, timers } = this.#environment
    if (!caller.types.has(type)) {
      const message = `the app has no entity() type ${type}, so no node owns its entities and nothing was changed. If it was removed, deploy it again as entity('${type}', { state: {}, methods: {} })`
      throw new TroupeError('UNKNOWN_ENTITY', message)
    }
    const startedAt = timers.elapsed()
    const create = (replyTo: ActorRef<Reply>): Command => ({ type: 'Repair', repair, replyTo })
    return JSON.parse(await this.#repeat({ type, id }, create, startedAt)) as Repaired
  }

  /** The command must be idempotent, because it is resent until the entity's owner replies or time runs out. */
  async #repeat(
    { type, id }: Target,
    create: (replyTo: ActorRef<Reply>) => Command,
    startedAt: number,
  ): Promise<string> {
    const { caller, timers } = this.#environment
    const ref = caller.ref(type, id)
    let reason = 'the owner did not reply'
    while (timers.elapsed() - startedAt < CALL_TIMEOUT_MS - ASK_MS && !timers.isStopped) {
      const reply = await ref.ask(create, { timeoutMs: ASK_MS }).catch((error: unknown) => {
        if (!(error instanceof ActorError)) throw error
      })
      if (reply?.type === 'Result') return reply.value
      if (reply?.type === 'Failure') throw toError(reply)
      if (reply?.type === 'Retry') ({ reason } = reply)
      await timers.sleep(PAUSE_MS)
    }
    throw new TroupeError(
      timers.isStopped ? 'NODE_STOPPED' : 'CALL_TIMED_OUT',
      `the repair of ${type}/${id} may or may not be applied, and is safe to repeat: ${reason}`,
    )
  }
}

function rawOf(bytes: Uint8Array): RawBytes {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  if (!isUtf8(buffer)) return { base64: buffer.toString('base64') }
  const text = buffer.toString()
  try {
    JSON.parse(text)
    return { json: text }
  } catch {
    return { text }
  }
}

function refused(reason: string): TroupeError {
  return new TroupeError('REPAIR_REFUSED', `nothing was changed, because ${reason}`)
}

const ASK_MS = 8_000
const PAUSE_MS = 200
