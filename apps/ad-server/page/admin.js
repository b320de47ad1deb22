// The page's entry: signs in, and keeps the campaigns, the sites and the health of the nodes current.
import { api, onSubmit, poll, signIn } from './api.js'
import { showCampaigns } from './campaigns.js'
import { $, count, say, setRows } from './dom.js'
import { setCampaignIds } from './report.js'
import { showSites } from './sites.js'

let sitesRevision

async function load() {
  try {
    const [campaigns, spend, nodes] = await Promise.all(
      ['/campaigns', '/spend', '/nodes'].map((path) => api('GET', path)),
    )
    const revision = Math.max(...nodes.map((node) => node.revision))
    const sites = revision === sitesRevision ? undefined : await api('GET', '/sites')
    return { campaigns, spend, nodes, revision, sites }
  } catch (error) {
    say($('health-state'), 'unknown', 'badge bad')
    setRows($('health'), [])
    throw error
  }
}

function show({ campaigns, spend, nodes, revision, sites }) {
  if (sites) showSites(sites)
  sitesRevision = revision
  setCampaignIds(campaigns.map(({ campaignId }) => campaignId))
  showCampaigns(campaigns, spend, nodes)
  showHealth(nodes, revision)
}

function showHealth(nodes, revision) {
  const stateOf = (node) => {
    if (!node.isReachable) return 'unreachable'
    return node.revision < revision || node.pendingTakedowns > 0 ? 'catching up' : 'up to date'
  }
  const entriesOf = (node) => Object.values(node.entries).reduce((sum, n) => sum + n, 0)
  setRows(
    $('health'),
    nodes.map((node) => [
      node.name,
      stateOf(node),
      node.isReachable ? count(entriesOf(node)) : 'unknown',
    ]),
  )
  const reachable = nodes.filter(({ isReachable }) => isReachable).length
  const tone = reachable === nodes.length ? 'good' : 'bad'
  say($('health-state'), `${reachable} of ${nodes.length} reachable`, `badge ${tone}`)
}

onSubmit($('sign-in'), async ({ token }) => {
  sessionStorage.token = token.trim()
  await api('GET', '/nodes')
  signIn(sessionStorage.token)
  $('report-title').focus()
  return ''
})

// The reload also removes what the token has loaded into the page.
$('sign-out').addEventListener('click', () => {
  signIn('')
  location.reload()
})

// Beside the simulator, the form stays hidden until this button is pressed.
$('show-sign-in').addEventListener('click', () => {
  const isOpen = $('sign-in').classList.toggle('open')
  $('show-sign-in').ariaExpanded = String(isOpen)
  if (isOpen) $('sign-in').elements.token.focus()
})

/** A node has no dashboard unless it was started with `--token`. */
async function offerDashboard() {
  const response = await fetch('/_troupe/', { signal: AbortSignal.timeout(20_000) }).catch(() => {})
  $('dashboard').hidden = !response?.ok && response?.status !== 401
  if (response === undefined || response.status >= 500)
    window.setTimeout(() => void offerDashboard(), 2_000)
}

function readToken() {
  signIn(new URLSearchParams(location.hash.slice(1)).get('token') ?? sessionStorage.token ?? '')
  history.replaceState(null, '', location.pathname)
}

addEventListener('hashchange', readToken)
readToken()
void offerDashboard()
poll(500, $('problem'), load, show)
