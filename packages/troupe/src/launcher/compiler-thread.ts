/** The program of the thread that compiles for `Sources`, which has to wait without an event loop. */
import { type MessagePort, workerData } from 'node:worker_threads'
import { compileComputed, type CompileRequest } from './compile.ts'
import type { Addition, Stamps } from './snapshot.ts'

export interface CompileReply extends Addition {
  readonly url?: string | undefined
  readonly failure?: string
}

const { port, signal } = workerData as { port: MessagePort; signal: Int32Array }

port.on('message', (request: CompileRequest | 'stop') => {
  if (request === 'stop')
    return void import('esbuild').then(({ stop }) => stop()).then(() => port.close())
  const stamps: Stamps = {}
  void compileComputed(request, stamps)
    .catch((error: Error) => ({ snapshot: {}, failure: error.message }))
    .then((result) => {
      port.postMessage({ ...result, stamps } satisfies CompileReply)
      Atomics.store(signal, 0, 1)
      Atomics.notify(signal, 0)
    })
})
