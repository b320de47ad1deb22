import { type HttpListener, type NodeContext, refOf } from 'troupe'
import { CampaignEntity } from './campaign-entity.ts'
import { BIDDERS } from './catalog.ts'
import { findAds } from './serve-index.ts'

const USAGE = `Try GET ${[...BIDDERS.keys()].map((site) => `/ads/${site}`).join(' or ')}\n`

/** Serves `GET /ads/SITE`: 200 with the best ad, or 204 if there is none. */
export function adRoute(node: NodeContext): HttpListener {
  return (request, response) => {
    const site = /^\/ads\/([^/?]+)(\?|$)/.exec(request.url ?? '')?.[1] ?? ''
    response.setHeader('cache-control', 'no-store')
    if (!BIDDERS.has(site)) return response.writeHead(404).end(USAGE)
    if (request.method !== 'GET') return response.writeHead(405, { allow: 'GET' }).end(USAGE)

    // Rules for one viewer, such as a frequency cap, would choose among these ads here.
    const [ad] = findAds(node, site)
    if (ad === undefined) return response.writeHead(204).end()
    const { campaign, text, priceCents } = ad
    response.writeHead(200, { 'content-type': 'application/json' })
    response.end(`${JSON.stringify({ campaign, text })}\n`)

    // The response does not wait for the charge. Troupe retries the call for a minute and applies
    // it at most once. Do not repeat it here: a call that timed out may have been applied.
    return refOf(node, CampaignEntity, campaign)
      .charge(priceCents)
      .catch((error: unknown) =>
        node.system.log.warn({ campaign, error: String(error) }, 'a charge is not confirmed'),
      )
  }
}
