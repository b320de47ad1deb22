import pg from 'pg'
import { UserError } from 'troupe'

// Joins the orders' states with their lines. The status is a parameter, never part of the text.
const TOTALS = `
  select line.key as sku,
    sum((line.value->>'quantity')::bigint)::float8 as quantity,
    sum((line.value->>'cents')::bigint)::float8 as cents
  from troupe.entity_states orders join troupe.entity_collections line using (type, id)
  where type = 'order' and line.name = 'lines' and orders.state->>'status' = $1
  group by sku order by cents desc, sku limit 100`

/** `url` names the PostgreSQL database that is the app's store, or a replica of it. */
export function openReports(url: string | undefined) {
  const limits = { max: 2, connectionTimeoutMillis: 10_000, query_timeout: 30_000 }
  const pool = url ? new pg.Pool({ connectionString: url, ...limits }) : undefined
  // Without a listener, a broken idle connection would end the process.
  pool?.on('error', (error) => console.error('A connection for reports broke:', error.message))
  return {
    /** The 100 products with the highest totals, over all orders with this status. */
    async totals(status: string) {
      if (pool === undefined)
        throw new UserError(
          'NO_DATABASE',
          'totals need PostgreSQL: set TROUPE_STORE and REPORTS_URL',
        )
      return (await pool.query<{ sku: string; quantity: number; cents: number }>(TOTALS, [status]))
        .rows
    },
    [Symbol.asyncDispose]: async () => pool?.end(),
  }
}
