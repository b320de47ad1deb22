/**
 * Names the PostgreSQL statement or Redis command with which `bytes` begin, such as `update seat`. Returns undefined for
 * a login or another protocol. A name holds no argument or literal, because any of them may be a password.
 */
export function statementOf(bytes: unknown): string | undefined {
  const head = ArrayBuffer.isView(bytes)
    ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1', 0, HEAD_MAX)
    : String(bytes).slice(0, HEAD_MAX)
  // A Bind message runs a prepared statement, and does not repeat its SQL.
  if (head.startsWith('B\0')) return 'execute'
  const [, sql = '', verb] = QUERY_OR_PARSE.exec(head) ?? []
  if (verb === undefined) return REDIS_COMMAND.exec(head)?.[1]
  const [, table] = TABLE.exec(sql) ?? []
  return table === undefined ? verb : `${verb} ${table}`
}

const HEAD_MAX = 2_000
/** Captures the SQL up to its first literal, parameter or comment. */
// oxlint-disable-next-line no-control-regex -- the protocol's lengths and strings contain zero bytes
const QUERY_OR_PARSE = /^(?:Q\0.{3}|P\0.{3}[^\0]*\0)\s*(([A-Za-z]+)[^\0'$/-]*)/s
const TABLE = /\b(?:from|into|update)\s+([\w."]+)/i
const REDIS_COMMAND = /^\*\d+\r\n\$\d+\r\n([\w.]+)\r\n/
