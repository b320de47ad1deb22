import { EventEmitter, once } from 'node:events'
import { SourceMap, type SourceMapping } from 'node:module'
import { WebSocket } from 'ws'

interface Script {
  readonly url: string
  readonly sourceMapURL?: string
}

/** Attaches to a node as an editor does: over the DevTools protocol, with breakpoints through source maps. */
export async function attach(port: number) {
  const [target] = (await (await fetch(`http://127.0.0.1:${port}/json/list`)).json()) as {
    webSocketDebuggerUrl: string
  }[]
  const socket = new WebSocket(target!.webSocketDebuggerUrl).on('error', () => {})
  const events = new EventEmitter()
  socket.on('message', (data: Buffer) => {
    const { id, method, params, result, error } = JSON.parse(String(data))
    events.emit(method ?? String(id), params ?? result, error)
  })
  let lastId = 0
  const send = async (method: string, params = {}) => {
    socket.send(JSON.stringify({ id: ++lastId, method, params }))
    const [result, error] = await once(events, String(lastId))
    if (error !== undefined) throw new Error(`${method}: ${error.message}`)
    return result
  }
  const scripts: Script[] = []
  events.on('Debugger.scriptParsed', (script: Script) => scripts.push(script))
  await once(socket, 'open')
  await send('Debugger.enable')
  return {
    /** `line` counts from 0, in the source file whose path ends with `file`. */
    async breakAt(file: string, line: number) {
      for (const { url, sourceMapURL } of scripts) {
        if (!sourceMapURL?.startsWith('data:')) continue
        const map = new SourceMap((await (await fetch(sourceMapURL)).json()) as never)
        const lineNumber = map.payload.mappings.split(';').findIndex((_, generated) => {
          const { originalSource, originalLine } = map.findEntry(generated, 1_000) as SourceMapping
          return originalLine === line && originalSource.endsWith(file)
        })
        if (lineNumber >= 0)
          return void (await send('Debugger.setBreakpointByUrl', { url, lineNumber }))
      }
      throw new Error(`no script maps to ${file}:${line + 1}`)
    },
    /** Resolves at the next pause. */
    async paused() {
      const [{ callFrames }] = await once(events, 'Debugger.paused')
      const { callFrameId } = callFrames[0]
      return {
        evaluate: async (expression: string): Promise<unknown> =>
          (await send('Debugger.evaluateOnCallFrame', { callFrameId, expression })).result.value,
        resume: () => send('Debugger.resume'),
      }
    },
  }
}
