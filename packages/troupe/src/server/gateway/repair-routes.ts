import type { Context, Hono } from 'hono'
import { TroupeError } from '../../errors.ts'
import { idOf } from '../../client/http-ids.ts'
import type { RepairRequest, WorkCursor } from '../../client/repair-reports.ts'

export function addRepairRoutes(
  routes: Hono,
  serve: (c: Context, request: RepairRequest) => Promise<Response>,
): void {
  const entity = (c: Context): { type: string; id: string } => ({
    type: typeOf(c.req.param('type') ?? ''),
    id: idOf(c.req, true),
  })
  routes.get('/repair/work', (c) => {
    const { type, failing } = c.req.query()
    const query = { type: type && typeOf(type), isFailing: failing === 'true', after: cursorOf(c) }
    return serve(c, { action: 'List', query })
  })
  routes.get('/repair/:type/:id/record', (c) => serve(c, { ...entity(c), action: 'Record' }))
  routes.get('/repair/:type/:id/rows', (c) =>
    serve(c, { ...entity(c), action: 'Rows', after: c.req.query('after') }),
  )
  routes.get('/repair/:type/:id/events', (c) =>
    serve(c, {
      ...entity(c),
      action: 'Events',
      after: integer(c.req.query('after') ?? '0', 'after'),
    }),
  )
  routes.post('/repair/:type/:id/retry/:workId', (c) =>
    serve(c, { ...entity(c), action: 'Retry', workId: c.req.param('workId') }),
  )
  routes.post('/repair/:type/:id/drop/:workId', (c) =>
    serve(c, { ...entity(c), action: 'Drop', workId: c.req.param('workId') }),
  )
  routes.post('/repair/:type/:id/rewrite', (c) => serve(c, { ...entity(c), action: 'Rewrite' }))
  routes.post('/repair/:type/:id/purge/:generation', (c) => {
    const generation = integer(c.req.param('generation'), 'the generation')
    return serve(c, { ...entity(c), action: 'Purge', generation })
  })
}

/** `|` is the store's separator between type and id. */
function typeOf(type: string): string {
  if (!type.includes('|')) return type
  throw new TroupeError('UNKNOWN_ENTITY', 'the name of an entity type has no "|"')
}

function cursorOf(c: Context): WorkCursor | undefined {
  const { afterId: id, afterDueAt = '' } = c.req.query()
  return id === undefined ? undefined : { id, dueAt: integer(afterDueAt, 'afterDueAt') }
}

function integer(text: string, name: string): number {
  if (/^-?\d+$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text)
  throw new TroupeError('BAD_REQUEST', `${name} must be a whole number`)
}
