import { stop as stopEsbuild } from 'esbuild'
import { setTimeout as sleep } from 'node:timers/promises'
import { type MessagePort, workerData } from 'node:worker_threads'
import { compileComputed, type CompileRequest } from './compile.ts'
import type { Addition, Stamps } from './snapshot.ts'

export interface CompileReply extends Addition {
  readonly url?: string | undefined
  readonly failure?: string
}

const { port, signal } = workerData as { port: MessagePort; signal: Int32Array }

port.on('message', (request: CompileRequest | 'stop') => {
  if (request === 'stop') return void stop()
  const stamps: Stamps = {}
  void compileComputed(request, stamps)
    .catch((error: Error) => ({ snapshot: {}, failure: error.message }))
    .then((result) => {
      port.postMessage({ ...result, stamps } satisfies CompileReply)
      Atomics.store(signal, 0, 1)
      Atomics.notify(signal, 0)
    })
})

async function stop(): Promise<void> {
  await stopEsbuild()
  // Give the esbuild process time to exit, because only this thread can reap it.
  await sleep(1_000)
  port.close()
}
