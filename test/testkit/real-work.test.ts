import { TestCluster } from '@troupe/testkit/cluster'
import {
  generateKeyPair,
  generateKeyPairSync,
  hkdf,
  pbkdf2,
  randomBytes,
  scrypt,
  scryptSync,
  sign,
} from 'node:crypto'
import { once } from 'node:events'
import { createReadStream, fstat, readFile as readFileCallback } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import * as timers from 'node:timers'
import { scheduler, setInterval as every } from 'node:timers/promises'
import { promisify } from 'node:util'
import { Worker } from 'node:worker_threads'
import { brotliCompress, createGzip, gunzip, gzip, gzipSync } from 'node:zlib'
import { Behaviors } from '@troupe/actor'
import { expect, it, onTestFinished, vi } from 'vitest'

/** Runs `work` on a node. Resolves with its outcome and the virtual time that it took. */
async function onNode(work: () => Promise<unknown>) {
  await using cluster = await TestCluster.start({ nodes: 1, virtualGlobals: true })
  const done = new Promise<{ outcome: unknown; tookMs: number }>((resolve) => {
    const worker = Behaviors.receive(async () => {
      const start = Date.now()
      const outcome = await work().catch((error: unknown) => error)
      resolve({ outcome, tookMs: Date.now() - start })
      return Behaviors.same
    })
    cluster.nodes[0].system.systemActorOf(worker, 'worker').tell('start')
  })
  return await cluster.run(done)
}

// Taken before any cluster runs, as an application's modules take them.
const hash = promisify(scrypt)
const signed = promisify(sign)
const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-521' })
const file = new URL(import.meta.url)
const noise = randomBytes(300_000)
const EMPTY_MODULE = Buffer.from('\0asm\x01\0\0\0')

it.each<[string, () => Promise<unknown>]>([
  ['scrypt', () => hash('secret', 'salt', 32)],
  ['scryptSync', async () => scryptSync('secret', 'salt', 32)],
  [
    'scrypt with a callback',
    () => new Promise((done) => scrypt('secret', 'salt', 32, () => done(0))),
  ],
  ['sign, promisified', () => signed('sha512', noise, privateKey)],
  ['sign with a callback', () => new Promise((done) => sign('sha512', noise, privateKey, done))],
  ['sign without a callback', () => new Promise((done) => done(sign('sha512', noise, privateKey)))],
  ['randomBytes without a callback', () => new Promise((done) => done(randomBytes(8)))],
  ['generateKeyPair', () => promisify(generateKeyPair)('ec', { namedCurve: 'P-521' })],
  ['hkdf', () => promisify(hkdf)('sha512', noise, 'salt', 'info', 64)],
  ['a node:fs call with an invalid argument', () => promisify(fstat)(-1).catch(() => 'invalid')],
  ['pbkdf2', () => promisify(pbkdf2)('secret', 'salt', 50_000, 32, 'sha256')],
  ['randomBytes', () => promisify(randomBytes)(5_000_000)],
  ['crypto.subtle.digest', () => crypto.subtle.digest('SHA-512', noise)],
  [
    'crypto.subtle.generateKey',
    () => crypto.subtle.generateKey({ name: 'ECDSA', namedCurve: 'P-521' }, true, ['sign']),
  ],
  ['gzip and gunzip', async () => promisify(gunzip)(await promisify(gzip)(noise))],
  ['gunzip of damaged input', () => promisify(gunzip)(noise).catch(() => 'damaged')],
  ['gzip with an invalid argument', () => promisify(gzip)(1 as never).catch(() => 'invalid')],
  ['gzipSync', async () => gzipSync(noise)],
  ['a gzip stream without a reader', async () => createGzip().end(noise).writableEnded],
  ['Brotli', () => promisify(brotliCompress)(noise.subarray(0, 30_000))],
  ['a file stream through gzip', () => buffer(createReadStream(file).pipe(createGzip()))],
  ['a large gzip stream', () => buffer(createGzip().end(noise))],
  ['WebAssembly', () => Reflect.get(globalThis, 'WebAssembly').compile(EMPTY_MODULE)],
  ['readFile', () => Promise.all([readFile(file), promisify(readFileCallback)(file)])],
  ['reading a missing file', () => readFile('/no/such/file').catch(() => 'missing')],
  ['import() of a source file', () => import('../processes/support/test-certificates.ts')],
  ['import() of a package', () => import('yaml')],
])(
  'real computation or I/O in a simulation takes no virtual time: %s',
  { tags: 'long' },
  async (_, work) => {
    using warning = vi.spyOn(process, 'emitWarning')
    const { outcome, tookMs } = await onNode(work)
    expect(outcome).not.toBeInstanceOf(Error)
    expect(tookMs).toBe(0)
    expect(warning).not.toHaveBeenCalled()
  },
)

it('a simulation waits for the reply of a worker thread without advancing virtual time', async () => {
  const source = `const { parentPort } = require('node:worker_threads')
    parentPort.on('message', (n) => setTimeout(() => parentPort.postMessage(n + 1), 30))`
  const worker = new Worker(source, { eval: true, execArgv: [] })
  onTestFinished(async () => void (await worker.terminate()))
  const ask = () => (worker.postMessage(1), once(worker, 'message'))
  expect(await onNode(ask)).toEqual({ outcome: [2], tookMs: 0 })
})

it(
  'a simulation warns only once about a worker thread that never replies',
  { tags: 'long', timeout: 30_000 },
  async () => {
    const worker = new Worker(`require('node:worker_threads').parentPort.on('message', () => {})`, {
      eval: true,
      execArgv: [],
    }).on('message', () => {})
    onTestFinished(async () => void (await worker.terminate()))
    using warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
    for (const n of [1, 2]) await onNode(async () => worker.postMessage(n))
    expect(warning).toHaveBeenCalledOnce()
  },
)

it('a simulation with virtualGlobals runs the timers of node:timers on the virtual clock', async () => {
  const cancelled = vi.fn()
  const { tookMs } = await onNode(async () => {
    timers.clearTimeout(timers.setTimeout(cancelled, 1))
    await new Promise((resolve) => timers.setTimeout(resolve, 1_000))
    await promisify(timers.setTimeout)(200)
    await scheduler.wait(30)
    await every(4).next()
  })
  expect(tookMs).toBe(1_234)
  expect(cancelled).not.toHaveBeenCalled()
})

it('a simulation with virtualGlobals fires AbortSignal.timeout on the virtual clock', async () => {
  const { outcome, tookMs } = await onNode(async () => {
    const signal = AbortSignal.timeout(20_000)
    await once(signal, 'abort')
    return signal.reason
  })
  expect(outcome).toMatchObject({ name: 'TimeoutError' })
  expect(tookMs).toBe(20_000)
  expect((await onNode(async () => AbortSignal.timeout(-1))).outcome).toBeInstanceOf(RangeError)
})

it('a simulation lets AbortSignal.timeout abort a fetch to a real server that never replies', async () => {
  const server = createServer(() => {}).listen(0, '127.0.0.1')
  onTestFinished(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const { outcome } = await onNode(() => fetch(url, { signal: AbortSignal.timeout(50) }))
  expect(outcome).toMatchObject({ name: 'TimeoutError' })
})
