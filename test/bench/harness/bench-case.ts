import type { Goal } from './goals.ts'

/** Figures that a round measured beside the one that counts: percentiles, shares. By name. */
export type Also = Readonly<Record<string, number>>

/** What a round measured: the figure in the case's unit, alone or with others beside it. */
export type Figure = number | { readonly value: number; readonly also: Also }

/** Does the work of one round and returns its figure in the case's unit. Throws when the work did not happen. */
export type Contender = () => Figure | Promise<Figure>

/** One line of the table: ours, and beside it in the same rounds what it is compared with. */
export interface BenchCase {
  readonly name: string
  /** What the figures count: `ns/message`, `messages/s`, `bytes/actor`. */
  readonly unit: string
  readonly ours: Contender
  /** The least that this machine needs for the same work, written by hand. */
  readonly raw?: Contender
  /** What `raw` is. Default: a trampoline. */
  readonly rawName?: string
  /** What we want to reach. Reported with yes or no; missing one fails nothing. */
  readonly goals?: readonly Goal[]
  /** Options of Node that the process of this case is started with, beside those of the others. */
  readonly nodeOptions?: readonly string[]
  /** For cases whose rounds take seconds. Default: 9 rounds after 3 to warm up. */
  readonly rounds?: Rounds
  /** Called before the first round: start servers and systems here, not in `suite()`. */
  readonly open?: () => Promise<void> | void
  /** Called after the last round, also after a failure. */
  readonly close?: () => Promise<void> | void
}

export interface Rounds {
  readonly rounds: number
  readonly warmUps: number
}

export interface BenchOptions {
  /** Much less work and fewer rounds: shows that it runs, not how fast. */
  readonly quick: boolean
  /** Another built checkout, as the baseline of the cases that support one. */
  readonly against: string | undefined
}

/**
 * What each `test/bench/SUITE.bench.ts` exports under the name `suite`. Called in several processes,
 * so it only describes the cases; what they need is started in `open`.
 */
export type Suite = (options: BenchOptions) => readonly BenchCase[]

/** What a suite with its own method and table exports instead, under the name `run`. Resolves with the exit code. */
export type Runner = (options: {
  readonly quick: boolean
  readonly format: 'table' | 'json' | 'markdown'
  /** The value of `--case`. */
  readonly wanted: string | undefined
}) => Promise<number>
