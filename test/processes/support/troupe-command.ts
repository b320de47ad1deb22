import { spawn } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'troupe/client'
import { root } from '../../repo/repository.ts'
import { track } from './children.ts'
import type sample from './troupe-sample.ts'

const TROUPE = 'packages/troupe/bin/troupe.js'

/** A new folder with a sample of this folder as app.ts. */
export function sampleFolder(file = 'troupe-sample.ts') {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-sample-'))
  copyFileSync(join(root, 'test/processes/support', file), join(folder, 'app.ts'))
  return folder
}

/** Runs a program without the variables that npm and the test runner have set. */
export function program(cwd: string, [command = '', ...args]: string[], variables = {}) {
  const own = Object.entries(process.env).filter(
    ([name]) =>
      !/^(npm_(?!config_(registry|cache)$)|VITEST|TROUPE_TALLY_FILE$|NODE_(ENV|OPTIONS)$)/.test(
        name,
      ),
  )
  const env = Object.fromEntries(own)
  // Only package managers need the host's certificates, and parsing them triples the start-up time of Node.js.
  if (command === process.execPath) delete env['NODE_EXTRA_CA_CERTS']
  const child = spawn(command, args, { cwd, env: { ...env, ...variables } })
  track(child)
  const lines: string[] = []
  let read = 0
  for (const output of [child.stdout, child.stderr])
    createInterface(output).on('line', (line) => lines.push(line))
  child.on('error', (error) => lines.push(error.message))
  let hasEnded = false
  const ended = new Promise<{ code: number | null; output: string }>((resolve) =>
    child.on('close', (code) => {
      hasEnded = true
      resolve({ code, output: lines.join('\n') })
    }),
  )
  return {
    pid: child.pid,
    ended,
    /** The next line that contains `text`. */
    async line(text: string, timeoutMs = 90_000) {
      for (const deadline = Date.now() + timeoutMs; ; await sleep(5)) {
        while (read < lines.length) if (lines[read++]!.includes(text)) return lines[read - 1]!
        if (hasEnded || Date.now() > deadline)
          throw new Error(`no line with ${text} in:\n${lines.slice(-40).join('\n')}`)
      }
    },
    stop(signal: NodeJS.Signals = 'SIGTERM') {
      child.kill(signal)
      return ended
    },
    async [Symbol.asyncDispose]() {
      await this.stop()
    },
  }
}

/** The output of a program that has to succeed. */
export async function succeed(cwd: string, command: string[], variables = {}) {
  const { code, output } = await program(cwd, command, variables).ended
  if (code !== 0) throw new Error(`${command.join(' ')} exited with ${code}:\n${output}`)
  return output
}

export function troupe(cwd: string, args: string[], variables = {}, checkout = root) {
  return program(cwd, [process.execPath, join(checkout, TROUPE), ...args], variables)
}

/** Kills a command that does not become ready, because the caller gets no handle to stop it. */
async function readyLine(command: ReturnType<typeof program>, text: string): Promise<string> {
  try {
    return await command.line(text)
  } catch (error) {
    // Its children may keep its output open for longer.
    await Promise.race([command.stop('SIGKILL'), sleep(5_000, undefined, { ref: false })])
    throw error
  }
}

export async function troupeDev(folder: string, ...flags: string[]) {
  const command = troupe(folder, ['dev', '--json', '--port', '0', ...flags])
  const ready = async () =>
    JSON.parse(await readyLine(command, '"event":"ready"')) as {
      url: string
      nodes: { name: string; pid: number; url: string }[]
    }
  const { url, nodes } = await ready()
  const run = (...args: string[]) => troupe(folder, [...args, '--url', url]).ended
  return { ...command, ready, url, nodes, run, client: connect<typeof sample>(url) }
}

export async function troupeStart(
  folder: string,
  variables: Record<string, string> = {},
  checkout = root,
) {
  // `start` takes the default store only if it exists.
  if (variables['TROUPE_STORE'] === undefined)
    mkdirSync(join(folder, '.troupe'), { recursive: true })
  const command = troupe(
    folder,
    ['start', '--port', '0', '--host', '127.0.0.1', '--drain-ms', '0'],
    variables,
    checkout,
  )
  const url = `http://127.0.0.1:${JSON.parse(await readyLine(command, 'node is ready')).port}`
  return {
    ...command,
    url,
    client: connect<typeof sample>(url, { token: variables['TROUPE_TOKEN'] }),
  }
}
