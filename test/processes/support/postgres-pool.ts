import pg from 'pg'

/**
 * A pool that survives the loss of an idle connection. `pool.end()` resolves before its sockets have closed, so a
 * server that stops next raises an `error` event, which would end the process. Queries still reject.
 */
export function postgresPool(url: string | undefined, options: pg.PoolConfig = {}): pg.Pool {
  return new pg.Pool({ connectionString: url, ...options }).on('error', () => {})
}
