import { randomBytes } from 'node:crypto'
import type { HttpListener } from 'troupe'
import type { AdNode } from './ad-node.ts'
import { adminApi } from './admin/admin-api.ts'
import { addMetrics } from './admin/node-stats.ts'
import { pageRoutes } from './admin/page-file.ts'
import type { ReportClient } from './report/report-entity.ts'
import { AdHttp } from './serving/routes/ad-http.ts'
import { BeaconTokens } from './serving/routes/beacon-token.ts'
import { adListener, publicRoutes } from './serving/routes/public-routes.ts'

export function newSecret(): string {
  return randomBytes(24).toString('hex')
}

/** Creates the request listener for a node's main port. The framework adds its own routes under `/_troupe/`. */
export function httpService(
  node: AdNode,
  reports: ReportClient,
  signingSecret: string,
  adminToken: string | undefined,
): HttpListener {
  addMetrics(node)
  const routes = publicRoutes(node)
    .route('/', pageRoutes())
    .route('/v1/admin', adminApi(node, reports, adminToken))
    // The 204 tells the dashboard that no traffic simulator is running.
    .get('/events', (c) => c.body(null, 204))
  return adListener(new AdHttp(node, new BeaconTokens(signingSecret)), routes)
}
