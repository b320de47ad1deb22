/** Keeps a node from storing data in a folder that nobody chose, and that ends with its container. */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type App, definitionsOf } from '../api/app.ts'
import { TroupeError } from '../errors.ts'
import { durableKeysOf } from './running-node.ts'
import { isPostgres } from '../store/store-setting.ts'

/**
 * Throws if the app declares stored data, and `store` is a default that does not exist yet. Stored actors are not
 * declared, so for other apps it returns the error with which their loads must fail.
 */
export function checkDefaultStore(
  app: App,
  store: string,
  isGiven: boolean,
  advice: string,
): Error | undefined {
  if (isPostgres(store)) return undefined
  const mark = join(store, UNCHOSEN)
  if (isGiven && existsSync(mark)) rmSync(mark, { force: true })
  if (isGiven || (existsSync(store) && !existsSync(mark))) return undefined
  const refusal = new TroupeError(
    'INVALID_SETTING',
    `this app stores data, but has no store. ${advice}`,
  )
  if (definitionsOf(app).size + durableKeysOf(app).length > 0) throw refusal
  try {
    mkdirSync(store, { recursive: true })
    writeFileSync(mark, '')
  } catch {
    // Opening the store reports a folder that cannot be written, with advice.
  }
  return refusal
}

/** The file that marks a folder which `start` has created only so that nodes can find each other. */
const UNCHOSEN = 'only-for-coordination'
