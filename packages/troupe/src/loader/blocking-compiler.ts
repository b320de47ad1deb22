import { extname } from 'node:path'
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { TroupeError } from '../errors.ts'
import type { CompileRequest } from './compile.ts'
import type { CompileReply } from './compiler-thread.ts'
import { conditions } from './conditions.ts'

let thread: { port: MessagePort; signal: Int32Array; idle: NodeJS.Timeout } | undefined

/** Compiles on a lazily started thread, and blocks until the thread replies, because `require` is synchronous. */
export function compileNow(request: CompileRequest): CompileReply {
  const { port, signal, idle } = (thread ??= startThread())
  Atomics.store(signal, 0, 0)
  port.postMessage(request)
  Atomics.wait(signal, 0, 0, COMPILE_MS)
  idle.refresh()
  const reply = receiveMessageOnPort(port)
  if (reply !== undefined) return reply.message as CompileReply
  stopThread()
  throw new TroupeError(
    'START_FAILED',
    `${request.specifier} was not compiled within ${COMPILE_MS} ms`,
  )
}

function startThread(): NonNullable<typeof thread> {
  const { port1, port2: port } = new MessageChannel()
  const signal = new Int32Array(new SharedArrayBuffer(4))
  const extension = extname(import.meta.url)
  // Do not preload modules in the thread, or a preloaded monitoring agent would start again and fail to open its port.
  // The exception is when Troupe runs from TypeScript source, which needs a preloaded hook.
  new Worker(new URL(`compiler-thread${extension}`, import.meta.url), {
    ...(extension !== '.ts' && {
      execArgv: conditions().map((name) => `--conditions=${name}`),
      env: { ...process.env, NODE_OPTIONS: '' },
    }),
    workerData: { port, signal },
    transferList: [port],
  })
    .on('error', (error) => process.emitWarning(error as Error))
    .unref()
  return { port: port1, signal, idle: setTimeout(stopThread, IDLE_MS).unref() }
}

function stopThread(): void {
  clearTimeout(thread?.idle)
  thread?.port.postMessage('stop')
  thread = undefined
}

const COMPILE_MS = 30_000
const IDLE_MS = 2_000
