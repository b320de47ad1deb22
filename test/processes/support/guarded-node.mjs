// One node that runs a scenario under its crash guard: node guarded-node.mjs STORE SCENARIO ATTEMPT_ID first|retry
import { pbkdf2Sync } from 'node:crypto'
import { createReadStream, writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { pino } from 'pino'
import { defineApp, entity, start } from 'troupe'

const [store, scenario, attemptId, attempt] = process.argv.slice(2)
const report = entity('report', { state: 0, methods: { get: (self) => self.state } })
const node = await start(defineApp({ name: 'reports', entities: { report } }), {
  store,
  name: 'guarded',
  cluster: { seeds: [] },
  logger: pino({ level: 'warn' }, process.stdout),
})
const execution = {
  entity: 'report|annual',
  name: 'render',
  attemptId,
  isRetry: attempt === 'retry',
}
const run = (code) => node.guard.run(execution, code)
const say = (text) => writeSync(1, `${text}\n`)
const block = (ms) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
const pending = () => new Promise(() => {})
const fail = () => {
  throw new TypeError('private detail')
}
const failSoon = () => (setTimeout(fail, 1), pending())

const scenarios = {
  timer: () => run(failSoon),
  stream: () => run(() => (createReadStream('missing.csv').resume(), pending())),
  rejection: () => run(() => (void sleep(1).then(fail), pending())),
  microtask: () => run(() => (queueMicrotask(fail), pending())),
  afterReturn: () => run(() => void setTimeout(fail, 1)),
  exit: () => run(() => process.exit(3)),
  exitAfterAwait: () => run(() => sleep(1).then(() => process.exit(3))),
  handlerExits() {
    process.on('uncaughtException', () => process.exit(4))
    void run(failSoon)
  },
  handlerStops() {
    process.on('uncaughtException', () => void node.stop().then(() => process.exit(4)))
    void run(failSoon)
  },
  handlerGoesOn() {
    process.on('uncaughtException', () => say('handled'))
    void run(failSoon)
  },
  otherCodeThrows() {
    void run(() => sleep(60_000))
    setTimeout(fail, 1)
  },
  otherMicrotaskThrows() {
    void run(() => (queueMicrotask(() => {}), pending()))
    queueMicrotask(fail)
  },
  otherCodeExits() {
    void run(() => sleep(60_000))
    setTimeout(() => process.exit(3), 1)
  },
  onSignal() {
    process.on('SIGUSR2', () => void run(failSoon))
    say('waiting')
  },
  loop: () =>
    run(() => {
      for (;;);
    }),
  native: () => run(() => pbkdf2Sync('', '', 2 ** 31 - 1, 64, 'sha512')),
  blockAfterAwait: () => run(() => sleep(1).then(block)),
  microtaskLoop: () =>
    run(async () => {
      for (;;) await Promise.resolve(block(50))
    }),
  otherCodeBlocks() {
    void run(() => sleep(60_000))
    block(4_000)
    say('finished')
  },
  paused() {
    run(() => (say('pausing'), process.kill(process.pid, 'SIGSTOP'), block(500)))
    say('finished')
  },
  async debugged() {
    ;(await import('node:inspector')).open(0, '127.0.0.1')
    await sleep(1_000)
    run(() => block(4_000))
    say('finished')
  },
}

setImmediate(() => scenarios[scenario]())
