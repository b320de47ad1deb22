import type { Context } from 'hono'
import { TroupeError } from '../../errors.ts'
import { decode } from '../../values.ts'
import { boundsOf, type FindRequest } from '../../client/find-client.ts'

/** Parses `GET /_troupe/find/TYPE?index=NAME`. The other parameters are JSON, except `after`. */
export function findRequestOf({ req }: Context): FindRequest {
  const { index = '', after, ...others } = req.query()
  const [prefix = [], from, to, reverse, limit] = JSON_PARAMETERS.map((name) => {
    const text = others[name]
    try {
      return text === undefined ? text : decode(text)
    } catch {
      throw new TroupeError(
        'BAD_REQUEST',
        `${name} must be JSON, as in prefix=["c7"]&from="a"&limit=20`,
      )
    }
  })
  const type = req.param('type')
  const request = {
    kind: 'Find',
    type,
    index,
    prefix,
    from,
    to,
    reverse,
    limit,
    after,
  } as FindRequest
  // Validate the request here, because the backend may pass it to another process.
  boundsOf(request)
  return request
}

const JSON_PARAMETERS = ['prefix', 'from', 'to', 'reverse', 'limit']
