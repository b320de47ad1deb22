/** How tests and the dashboard name actors. */
import { unescape } from 'node:querystring'
import type { ActorRef } from '../refs/actor-ref.ts'

/**
 * Returns `TYPE/ID` for a sharded entity, the name of an `actor()`, or else the path below the guardian. Returns
 * undefined for the runtime's own actors.
 */
export function actorName(ref: ActorRef<never>): string | undefined {
  let name = names.get(ref)
  if (name === undefined) names.set(ref, (name = nameOfPath(ref.path) ?? ''))
  return name === '' ? undefined : name
}

/** Detects a singleton's proxy, a runtime actor that forwards the app's messages. */
export function isProxy({ path }: ActorRef<never>): boolean {
  return path.startsWith('/system/singleton-proxy-')
}

/** Returns the part of a name before its first `/`: an entity type or top-level actor. */
export function topLevelNameOf(name: string): string {
  const slash = name.indexOf('/')
  return slash < 0 ? name : name.slice(0, slash)
}

/** Returns whether a top-level actor or singleton with this name would be mistaken for a runtime actor. */
export function isRuntimeName(name: string, isSingleton: boolean): boolean {
  return name === 'user' || RUNTIME.test(name) || (isSingleton && /^(?:proxy|daemon)-/.test(name))
}

function nameOfPath(path: string): string | undefined {
  if (path.startsWith(ENTITY)) return path.slice(ENTITY.length)
  const [, guardian, top, rest] = PATH.exec(path) ?? []
  if (top === undefined) return guardian === 'user' ? guardian : undefined
  if (rest === undefined) return guardian === 'system' && RUNTIME.test(top) ? undefined : top
  const [, singleton, child] = APP_SINGLETON.exec(`${guardian}/${top}/${rest}`) ?? []
  if (singleton !== undefined) return `${singleton}${child}`
  if (guardian === 'user' || !top.startsWith(REGION)) return `${top}/${rest}`
  // `nameFor` has escaped the id. The names of the entity's children stay as they are.
  const id = rest.replace(/^[^/]+/, (name) => unescape(name))
  return `${top.slice(REGION.length)}/${id}`
}

const names = new WeakMap<object, string>()
const ENTITY = 'entity://'
const REGION = 'sharding-'
const PATH = /^(?:troupe:\/\/[^/]*)?\/(user|system)(?:\/([^/]+)(?:\/(.+))?)?$/
const APP_SINGLETON = /^system\/singleton-([^/]+)\/actor-\d+(.*)$/
const RUNTIME =
  /^(?:cluster|cluster-receptionist|receptionist|replicator|(?:sharding|singleton|troupe|persistence-store)-.+)$/
