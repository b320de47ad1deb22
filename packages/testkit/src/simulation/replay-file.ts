import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { TestKitError } from '../errors.ts'
import { ALL_KINDS, type FaultPlan } from './fault-plan.ts'
import type { Story } from './story-book.ts'

/** The contents of a replay file, which reproduces one run. */
export interface Replay {
  /** The simulation's name. */
  readonly simulation: string
  /** The run's random seed. */
  readonly seed: number
  /** The original error message, for information only. */
  readonly failure: string
  /** The faults and operations left after shrinking. */
  readonly story: Story
}

/** Writes a replay into `folder`, which is created, and returns the path of the file. */
export function writeReplay(replay: Replay, folder: string): string {
  const name = replay.simulation.toLowerCase().replaceAll(/[^a-z0-9]+/g, '-')
  mkdirSync(folder, { recursive: true })
  const file = join(folder, `${name.slice(0, NAME_LENGTH_MAX)}-seed-${replay.seed}.json`)
  writeFileSync(file, `${JSON.stringify({ version: VERSION, ...replay }, undefined, 2)}\n`)
  return file
}

/** Reads a replay file. Throws REPLAY_FILE_INVALID if it is unreadable or malformed. */
export function readReplay(file: string | URL): Replay {
  let content: unknown
  try {
    content = JSON.parse(readFileSync(file, 'utf8'))
  } catch (cause) {
    throw new TestKitError('REPLAY_FILE_INVALID', `${String(file)} cannot be read as JSON`, {
      cause,
    })
  }
  if (!isReplay(content)) {
    throw new TestKitError(
      'REPLAY_FILE_INVALID',
      `${String(file)} is not a simulation replay file (version ${VERSION})`,
    )
  }
  return content
}

function isReplay(value: unknown): value is Replay {
  return (
    isRecord(value) &&
    value['version'] === VERSION &&
    typeof value['simulation'] === 'string' &&
    typeof value['failure'] === 'string' &&
    Number.isSafeInteger(value['seed']) &&
    isStory(value['story'])
  )
}

function isStory(value: unknown): value is Story {
  if (!isRecord(value) || !Array.isArray(value['plans']) || !isRecord(value['workloads'])) {
    return false
  }
  const workloads = Object.values(value['workloads'])
  return (
    value['plans'].every(isPlan) &&
    workloads.every((each) => Array.isArray(each) && each.every(Number.isSafeInteger))
  )
}

function isPlan(value: unknown): value is FaultPlan {
  return (
    isRecord(value) &&
    typeof value['durationMs'] === 'number' &&
    Array.isArray(value['faults']) &&
    value['faults'].every(
      (fault) =>
        isRecord(fault) &&
        (ALL_KINDS as readonly unknown[]).includes(fault['type']) &&
        typeof fault['atMs'] === 'number',
    )
  )
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null
}

const VERSION = 1
const NAME_LENGTH_MAX = 60
