/**
 * Parses a large catalog file. Its last message holds the heap limit and the outcome: the catalog, or the text of a
 * refusal. It sends a refusal before each step that may fill the heap.
 */
import { parentPort, workerData } from 'node:worker_threads'
import { AdServerError } from '../errors.ts'
import { decodeText } from '../text-file.ts'
import type { CatalogData } from './catalog-data.ts'
import { parseCatalog } from './catalog-file.ts'
import {
  HEAP_BYTES,
  heapRefusal,
  importRefusal,
  mayFitAsJson,
  mayFitAsYaml,
  mayFitImported,
} from './heap-estimate.ts'
import { withoutFence } from './pasted-text.ts'
import { checkImport, describeIssue } from './schema.ts'

const { file, bytes, heldBytes } = workerData as {
  file: string
  bytes: Uint8Array
  heldBytes: number
}
// Node.js keeps a large decoded text outside the heap, unlike a text that is sent to a thread.
const text = decodeText(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length))
// A small file goes to the YAML parser, which also refuses duplicate keys and ambiguous amounts.
const isLargeJson = text.length > 100_000 && /^\s*[{[]/.test(text)
// oxlint-disable-next-line unicorn/require-post-message-target-origin -- a port has no origin
const send = (outcome: CatalogData | string): void => parentPort?.postMessage([outcome, HEAP_BYTES])

function parse(): void {
  send(`${file}: ${importRefusal(heldBytes)}`)
  if (isLargeJson && !mayFitAsJson(text)) return
  // The YAML parser needs far more time and memory, but it is lenient and finds the line.
  const json = isLargeJson ? parseJson() : []
  if (json === 'TooLarge') return
  if (!Array.isArray(json)) return send(json)
  const refusal = isLargeJson
    ? heapRefusal('unless it is strict JSON, the file is too large', 'correct it')
    : heapRefusal('as YAML, the catalog is too large', 'convert it to plain JSON, remove items')
  send([...json, `${file}: ${refusal}`].join('\n'))
  if (mayFitAsYaml(withoutFence(text))) send(parseCatalog(file, text, heldBytes))
}

/** Returns the catalog, or the problems of the text as strict JSON. */
function parseJson(): CatalogData | string[] | 'TooLarge' {
  try {
    const input: unknown = JSON.parse(text)
    if (!mayFitImported(input, heldBytes)) return 'TooLarge'
    const { data, issues } = checkImport(input)
    return data ?? issues.map((issue) => `${file}: ${describeIssue(issue)}`)
  } catch (error) {
    const { message } = error as Error
    const offset = /at position (\d+)/.exec(message)?.[1]
    const line = offset ? `:${text.slice(0, Number(offset)).split('\n').length}` : ''
    return [`${file}${line}: ${message.replaceAll(/\s+/g, ' ')}`]
  }
}

try {
  parse()
} catch (error) {
  if (!(error instanceof AdServerError)) throw error
  send(error.message)
}
