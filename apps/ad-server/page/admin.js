// The part of the page that uses the admin API. Names are inserted as text, never as markup.
import { $, count, dollars } from './page.js'

/** By campaign id. Rows are updated in place, so that focus and open details stay. */
const rows = new Map()
let sites = []
let sitesRevision

async function api(method, path, body) {
  const response = await fetch(`/v1/admin${path}`, {
    method,
    headers: {
      authorization: `Bearer ${sessionStorage.token}`,
      'content-type': 'application/json',
    },
    signal: AbortSignal.timeout(20_000),
    ...(body && { body: JSON.stringify(body) }),
  })
  if (response.status === 401) signIn('')
  const reply = await response.json()
  if (!response.ok) throw new Error(reply.error?.message ?? reply.error)
  return reply
}

function element(tag, properties, ...children) {
  const made = Object.assign(document.createElement(tag), properties)
  made.append(...children)
  return made
}

function say(output, textContent, className = '') {
  Object.assign(output, { textContent, className })
}

/** Runs an action, and shows its outcome in `output`. */
async function act(output, work) {
  say(output, 'Working…')
  try {
    say(output, await work(), 'good')
  } catch (error) {
    say(output, error.message, 'bad')
  }
  await refresh()
}

function onSubmit(form, work) {
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    void act(form.querySelector('output'), () => work(Object.fromEntries(new FormData(form))))
  })
}

function signIn(token) {
  sessionStorage.token = token
  for (const panel of document.querySelectorAll('.admin')) panel.hidden = token === ''
  for (const panel of document.querySelectorAll('.guest')) panel.hidden = token !== ''
}

async function refresh() {
  if (!sessionStorage.token || document.hidden) return
  try {
    const [campaigns, spend, nodes] = await Promise.all(
      ['/campaigns', '/spend', '/nodes'].map((path) => api('GET', path)),
    )
    for (const campaign of campaigns)
      (rows.get(campaign.campaignId) ?? addRow(campaign)).campaign = campaign
    for (const [id, row] of rows) {
      // A removed campaign stays for a while, to show it leaving the nodes.
      row.removedAt = campaigns.includes(row.campaign) ? undefined : (row.removedAt ?? Date.now())
      showRow(
        row,
        spend.find((each) => each.campaignId === id),
        nodes,
      )
    }
    const revision = Math.max(...nodes.map((node) => node.revision))
    if (revision !== sitesRevision) showSites(await api('GET', '/sites'))
    sitesRevision = revision
    say($('problem'), rows.size === 0 ? 'No campaigns yet.' : '')
  } catch (error) {
    say($('problem'), `Not up to date: ${error.message}`, 'bad')
  }
}

function addRow({ campaignId }) {
  const item = $('campaign-row').content.firstElementChild.cloneNode(true)
  const row = { item, part: (name) => item.querySelector(`.${name}`) }
  const send = (method, suffix, done) =>
    act(item.querySelector('output'), async () => {
      const startedAt = performance.now()
      await api(method, `/campaigns/${encodeURIComponent(campaignId)}${suffix}`)
      return `${done} in ${count(performance.now() - startedAt)} ms.`
    })
  row.part('toggle').addEventListener('click', () => {
    if (row.campaign.status === 'Active')
      void send('POST', '/pause', 'Paused on a majority of the nodes')
    else void send('POST', '/resume', 'Resumed')
  })
  row.part('remove').addEventListener('click', () => {
    if (confirm(`Remove ${campaignId} and its creatives?`))
      void send('DELETE', '', 'Removed on a majority of the nodes')
  })
  $('managed').prepend(item)
  rows.set(campaignId, row)
  return row
}

function showRow({ campaign, item, part, removedAt }, spend, nodes) {
  const { campaignId, advertiserId, name = campaignId, status } = campaign
  const entries = nodes.map((node) => node.entries[`${advertiserId}|${campaignId}`] ?? 0)
  if (Date.now() - removedAt > 10_000 && !entries.some(Boolean)) {
    item.remove()
    rows.delete(campaignId)
  }
  part('name').textContent = name
  part('status').textContent = `${removedAt ? 'Removed' : status} · ${advertiserId}`
  part('toggle').textContent = status === 'Active' ? 'Pause' : 'Resume'
  part('toggle').disabled = part('remove').disabled = removedAt !== undefined
  const heldTone = status === 'Active' && !removedAt ? 'good' : 'bad'
  const copies = nodes.map((node, i) =>
    element(
      'span',
      { className: `badge ${entries[i] > 0 ? heldTone : ''}` },
      `${node.name}: ${entries[i] > 0 ? count(entries[i]) : 'none'}${node.isReachable ? '' : ' (unreachable)'}`,
    ),
  )
  part('copies').replaceChildren('Index entries', ...copies)
  if (spend === undefined) return
  const { spentMicros, plannedMicros, budgetMicros, creatives } = spend
  part('money').textContent =
    `${dollars(spentMicros)} spent · plan ${dollars(plannedMicros)} · budget ${dollars(budgetMicros)}`
  part('meter b').style.width = share(spentMicros / budgetMicros)
  part('meter i').style.left = share(plannedMicros / budgetMicros)
  const ranked = creatives.toSorted((a, b) => b.impressions - a.impressions)
  part('learned').replaceChildren(
    ...ranked.map(({ creativeId, impressions, clicks, clickRate, deviation }) => {
      const rate = impressions > 0 ? `${share(clickRate)} ± ${share(deviation)}` : 'unknown'
      return element(
        'tr',
        {},
        ...[creativeId, count(impressions), count(clicks), rate].map((text) =>
          element('td', {}, text),
        ),
      )
    }),
  )
}

const share = (value) => `${(100 * Math.min(1, value || 0)).toFixed(2)}%`
const micros = (text) => Math.round(Number(text) * 1e6)
const list = (text) =>
  text
    .split(',')
    .map((each) => each.trim())
    .filter(Boolean)
const sizeOf = ({ width, height }) => `${width}x${height}`

function setOptions(select, values) {
  const chosen = select.value
  select.replaceChildren(
    ...values.map((value) => new Option(value, value, false, value === chosen)),
  )
}

function showSites(latest = sites) {
  sites = latest
  const { site, slot } = $('preview').elements
  setOptions(
    site,
    sites.map(({ siteId }) => siteId),
  )
  setOptions(
    slot,
    sites.find(({ siteId }) => siteId === site.value)?.slots.map(({ slotId }) => slotId) ?? [],
  )
  const sizes = sites.flatMap(({ slots }) => slots.map(sizeOf))
  setOptions($('create').elements.size, [...new Set([...sizes, '300x250', '728x90', '320x50'])])
  $('tag').textContent = slot.value
    ? adTag().outerHTML
    : 'Add a site with POST /v1/admin/sites first.'
}

function adTag() {
  const tag = element('script', { async: true, src: `${location.origin}/v1/ad.js` })
  Object.assign(tag.dataset, Object.fromEntries(new FormData($('preview'))))
  return tag
}

onSubmit($('sign-in'), async ({ token }) => {
  sessionStorage.token = token.trim()
  await api('GET', '/nodes')
  signIn(sessionStorage.token)
  return ''
})

onSubmit($('create'), async ({ name, bid, budget, size, landingUrl, assetUrl, categories }) => {
  const campaignId =
    name
      .toLowerCase()
      .match(/[\p{L}\p{M}\p{N}]+/gu)
      ?.join('-') ?? 'campaign'
  const [width, height] = size.split('x').map(Number)
  await api('POST', '/campaigns', {
    campaignId,
    name,
    maxCpmMicros: micros(bid),
    dailyBudgetMicros: micros(budget),
    categories: list(categories),
    creatives: [
      {
        creativeId: `${campaignId}-${size}`,
        width,
        height,
        landingUrl,
        assetUrl: assetUrl || undefined,
      },
    ],
  })
  return `Created ${campaignId}.`
})

onSubmit($('preview'), () => {
  $('frame').replaceChildren(adTag())
  return ''
})
$('preview').addEventListener('change', () => showSites())

function readToken() {
  signIn(new URLSearchParams(location.hash.slice(1)).get('token') ?? sessionStorage.token ?? '')
  history.replaceState(null, '', location.pathname)
}

function poll() {
  void refresh().then(() => window.setTimeout(poll, 500))
}

addEventListener('hashchange', readToken)
readToken()
poll()
