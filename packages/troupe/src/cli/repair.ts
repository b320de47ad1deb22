import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { RepairClient } from '../client/repair-client.ts'
import type { RawBytes, WorkItem } from '../client/repair-reports.ts'
import { clientOf, type Connection } from './remote.ts'
import { printable, tableLines } from '../terminal.ts'

interface ListOptions extends Connection {
  readonly type?: string
  readonly failing?: boolean
  readonly json?: boolean
}

export async function listWork(options: ListOptions): Promise<void> {
  const { type, failing: isFailing = false, json } = options
  const widths: number[] = []
  let count = 0
  for await (const { work, unreadable } of repairOf(options).work({ type, isFailing })) {
    for (const entity of unreadable)
      console.error(
        printable(`cannot list all work of ${entity.type}/${entity.id}: ${entity.reason}`),
      )
    if (work.length === 0) continue
    if (json) await write(`${count === 0 ? '[' : ','}${work.map(jsonOf).join(',')}`)
    else {
      const rows = work.map((item) => rowOf(item).map(printable))
      await write(`${tableLines(count === 0 ? [HEAD, ...rows] : rows, widths).join('\n')}\n`)
    }
    count += work.length
  }
  if (json) await write(count === 0 ? '[]\n' : ']\n')
  else if (count === 0) await write(`no ${isFailing ? 'failing' : 'stored'} work\n`)
}

export async function changeWork(
  action: 'retry' | 'drop',
  work: Pick<WorkItem, 'type' | 'id' | 'workId'>,
  options: Connection,
): Promise<void> {
  const label = printable(`${work.workId} of ${work.type}/${work.id}`)
  if (action === 'drop' && !(await confirm(`Drop ${label}? It will not be attempted again.`)))
    return
  const { isApplied } = await repairOf(options).change(action, work)
  if (!isApplied) console.log(`${label} is no longer stored`)
  else if (action === 'drop') console.log(`dropped ${label}; its node has logged what it held`)
  else console.log(`${label} runs now; troupe work --failing lists it if it fails`)
}

export async function purge(type: string, id: string, options: Connection): Promise<void> {
  const repair = repairOf(options)
  const label = printable(`${type}/${id}`)
  const { generation } = await repair.record({ type, id })
  if (!(await confirm(`Erase the state, pending work and receipts of ${label} permanently?`)))
    return
  const { isApplied } = await repair.purge({ type, id }, generation)
  console.log(isApplied ? `purged ${label}` : `${label} has been erased already`)
}

export async function inspectRaw(type: string, id: string, options: Connection): Promise<void> {
  const repair = repairOf(options)
  const { type: name, record, ...head } = await repair.record({ type, id })
  const fields = printable(JSON.stringify({ type: name, id, ...head }).slice(0, -1))
  await write(`${fields},\n${record === null ? '"record":null' : field('record', record)}`)
  for (const [part, keyName] of [
    ['rows', 'key'],
    ['events', 'revision'],
  ] as const) {
    let separator = ''
    await write(`,\n"${part}":[`)
    for await (const [key, value] of repair.entries({ type, id }, part)) {
      await write(
        `${separator}\n{"${keyName}":${printable(JSON.stringify(key))},${field('value', value)}}`,
      )
      separator = ','
    }
    await write(']')
  }
  await write('}\n')
}

function field(name: string, bytes: RawBytes): string {
  // Valid JSON has raw line breaks and tabs only between tokens, so replacing them is safe.
  if ('json' in bytes) return `"${name}":${printable(bytes.json.replaceAll(/[\n\r\t]/g, ' '))}`
  if ('text' in bytes) return `"${name}Text":${printable(JSON.stringify(bytes.text))}`
  return `"${name}Base64":"${bytes.base64}"`
}

function jsonOf({ type, id, workId, kind, name, attempts, dueAt, lastError }: WorkItem): string {
  return printable(JSON.stringify({ type, id, workId, kind, name, attempts, dueAt, lastError }))
}

function rowOf({
  type,
  id,
  workId,
  kind,
  name,
  key,
  attempts,
  dueAt,
  lastError,
  status,
}: WorkItem): string[] {
  const work = kind === 'send' ? `${name} to ${key}` : `${name} ${key}`
  const due = new Date(dueAt).toJSON()?.replace(/\.\d+/, '') ?? 'never'
  return [type, id, workId, kind, work, String(attempts), status ?? due, lastError ?? '']
}

/** Asks for confirmation. Returns true without asking if there is no terminal, as in a script. */
async function confirm(question: string): Promise<boolean> {
  if (!process.stdin.isTTY) return true
  const lines = createInterface({ input: process.stdin, output: process.stderr })
  const answer = await new Promise<string>((resolve) => {
    lines.on('close', () => resolve('')).question(`${question} [y/N] `, resolve)
  })
  lines.close()
  if (/^y(es)?$/i.test(answer.trim())) return true
  console.error('nothing was changed')
  process.exitCode = 1
  return false
}

function repairOf(options: Connection): RepairClient {
  return new RepairClient(clientOf(options))
}

async function write(text: string): Promise<void> {
  if (!process.stdout.write(text)) await once(process.stdout, 'drain')
}

const HEAD = ['TYPE', 'ID', 'WORK ID', 'KIND', 'NAME', 'ATTEMPTS', 'DUE', 'LAST ERROR']
