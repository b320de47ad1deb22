import { postgresPrograms, startPostgres } from './postgres-server.ts'

/** A global setup of vitest. It starts the PostgreSQL that the SQL test of an example needs. */
export async function setup(): Promise<(() => Promise<void>) | undefined> {
  const programs = postgresPrograms()
  if (programs === undefined || process.env['TEST_DATABASE_URL']) return undefined
  const server = await startPostgres(programs)
  process.env['TEST_DATABASE_URL'] = server.url
  return () => server.stop()
}
