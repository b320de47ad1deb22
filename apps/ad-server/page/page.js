// The live page: listens to the figures that the launcher sends, and asks for an ad now and then.
// Text from outside enters as text, never as markup.

import { showCluster } from './cluster.js'
import { $, count, dollars, element, update } from './dom.js'

const setText = (id, text) => {
  update($(id), { textContent: text })
}

// ---- figures as text ----

const ms = (value) => {
  if (value === 0) return '–'
  if (value >= 100) return value.toFixed(0)
  if (value >= 10) return value.toFixed(1)
  return value >= 1 ? value.toFixed(2) : value.toFixed(3)
}
const percent = (part, all) => (all > 0 ? `${((100 * part) / all).toFixed(1)} %` : '–')
const sum = (counts) => Object.values(counts).reduce((total, n) => total + n, 0)

function duration(elapsedMs) {
  const seconds = Math.floor(elapsedMs / 1000)
  const two = (n) => String(n).padStart(2, '0')
  return `${Math.floor(seconds / 60)}:${two(seconds % 60)}`
}

/** `Mon 2 Mar 08:15`, UTC. */
function moment(at) {
  const [, weekday, date, month, time] = /^(\w+), (\d+) (\w+) \d+ (\d+:\d+)/.exec(
    new Date(at).toUTCString(),
  )
  return `${weekday} ${Number(date)} ${month} ${time}`
}

// ---- the curves under the large figures ----

const POINTS = 90
const curves = new Map()

function draw(id, value) {
  const points = curves.get(id) ?? []
  curves.set(id, points)
  points.push(value)
  if (points.length > POINTS) points.shift()
  const top = Math.max(...points, 1e-9) * 1.08
  const place = (n, i) =>
    `${((i * 120) / (POINTS - 1)).toFixed(2)} ${(32 - (30 * n) / top).toFixed(2)}`
  const line = points.map((n, i) => `${i === 0 ? 'M' : 'L'}${place(n, i)}`).join('')
  const right = (((points.length - 1) * 120) / (POINTS - 1)).toFixed(2)
  const svg = $(`${id}-spark`)
  if (svg.childElementCount === 0) {
    for (const name of ['area', 'line']) {
      const path = document.createElementNS('http://www.w3.org/2000/svg', 'path')
      path.setAttribute('class', name)
      svg.append(path)
    }
  }
  svg.children[0].setAttribute('d', `${line}L${right} 32L0 32Z`)
  svg.children[1].setAttribute('d', line)
}

function setFigure(id, figure, unit) {
  const small = document.createElement('small')
  small.textContent = unit === '' ? '' : ` ${unit}`
  $(id).replaceChildren(figure, small)
}

// ---- the parts of the page ----

function showTraffic(summary, timesOf) {
  const { ended, served, noContent } = summary.recent
  const failed = ended - served - sum(noContent)
  const reasons = Object.entries({ ...noContent, ...(failed > 0 && { failed }) }).map(
    ([reason, n]) => `${reason} ${percent(n, ended)}`,
  )
  const errors = sum(summary.httpErrors) + summary.nodeErrors
  const retries = sum(summary.retries)
  setFigure('rate', count(summary.requestsPerSecond), '')
  setText(
    'requests',
    `${count(summary.requests)} total, ${errors === 0 ? 'no errors' : `${count(errors)} errors`}${retries > 0 ? `, ${count(retries)} retried` : ''}`,
  )
  setFigure('served', ended > 0 ? ((100 * served) / ended).toFixed(1) : '–', ended > 0 ? '%' : '')
  const rest = reasons.length > 0 ? `; no ad: ${reasons.join(', ')}` : ''
  setText('unserved', ended > 0 ? `last 2 s${rest}` : 'no reply in the last 2 s')
  setFigure('decision', ms(summary.decisionMs.p99), 'ms p99')
  setText(
    'decision-more',
    `p50 ${ms(summary.decisionMs.p50)}, p99.9 ${ms(summary.decisionMs.p999)} ms, ${timesOf}`,
  )
  setFigure('http', ms(summary.httpMs.p99), 'ms p99')
  setText(
    'http-more',
    `p50 ${ms(summary.httpMs.p50)}, p99.9 ${ms(summary.httpMs.p999)} ms, ${timesOf}`,
  )
  draw('rate', summary.requestsPerSecond)
  draw('served', served / (ended || 1))
  draw('decision', summary.decisionMs.p99)
  draw('http', summary.httpMs.p99)
}

function showCampaigns(summary) {
  const items = summary.campaigns.slice(0, 20).map((campaign, i) => {
    const item = $('campaigns').children[i] ?? campaignItem()
    const share = campaign.budgetMicros > 0 ? campaign.spentMicros / campaign.budgetMicros : 0
    const [name, money, meter] = item.children
    name.firstChild.textContent = `${campaign.campaignId} `
    name.lastChild.textContent = campaign.advertiserId
    money.textContent = `${dollars(campaign.spentMicros)} of ${dollars(campaign.budgetMicros)}`
    meter.firstChild.style.width = `${Math.min(100, 100 * share).toFixed(1)}%`
    return item
  })
  $('campaigns').replaceChildren(...items)
  const spent = `${dollars(summary.spendMicros)} of ${dollars(summary.budgetMicros)} today`
  setText('spent', summary.nodes.some(({ isKnown }) => isKnown) ? spent : 'unknown')
}

function campaignItem() {
  const item = document.createElement('li')
  const name = document.createElement('span')
  const by = document.createElement('span')
  by.className = 'quiet'
  name.append(document.createTextNode(''), by)
  const money = document.createElement('span')
  money.className = 'quiet'
  const meter = document.createElement('span')
  meter.className = 'meter'
  meter.append(document.createElement('b'))
  item.append(name, money, meter)
  return item
}

function showEvents(notices) {
  const items = (notices.length > 0 ? notices : ['nothing yet']).toReversed().map((text) => {
    const item = document.createElement('li')
    item.textContent = text
    return item
  })
  $('events').replaceChildren(...items)
}

// ---- the ad slots: one real request every few seconds ----

let isAsking = false

async function askForAds() {
  // A link is not replaced while the keyboard is on it.
  if (isAsking || document.querySelector('.slot :focus-visible')) return
  isAsking = true
  try {
    const answer = await (await fetch('ad', { signal: AbortSignal.timeout(5_000) })).json()
    setText('ad-page', answer.url)
    document
      .querySelectorAll('.slot')
      .forEach((slot, i) => fill(slot, answer.ads[i], answer.reason))
    setText(
      'ad-more',
      `${answer.status === 200 ? 'Answered' : `Answered with no ad (${answer.reason})`} by a real node in ${ms(answer.tookMs)} ms; a click on an ad is counted.`,
    )
  } catch {
    for (const slot of document.querySelectorAll('.slot')) fill(slot)
    setText('ad-more', 'No node replied.')
  } finally {
    isAsking = false
  }
}

function fill(slot, ad, reason) {
  slot.classList.toggle('filled', Boolean(ad))
  if (!ad) {
    slot.textContent = reason ? `empty: ${reason}` : 'empty'
    return
  }
  const image = document.createElement('img')
  image.src = ad.assetUrl
  image.alt = `ad of ${ad.campaignId}`
  image.title = ad.creativeId
  image.addEventListener('load', () => void beacon(ad.impUrl), { once: true })
  const link = element('a', { href: ad.clickUrl, target: '_blank', rel: 'noopener' }, image)
  slot.replaceChildren(link)
}

const beacon = (path) => fetch(`beacon?path=${encodeURIComponent(path)}`)

// ---- listening ----

const AD_EVERY = 8
const STATES = {
  starting: ['starting', ''],
  running: ['live', 'good'],
  ending: ['ending', ''],
}
let seen = 0
const SILENT_MS = 10_000
let silence

const events = new EventSource('events')
events.addEventListener('error', () => {
  // A node without the simulator closes the stream permanently.
  if (events.readyState === EventSource.CLOSED) $('state').hidden = true
  else disconnect('not connected', 'bad')
})
events.addEventListener('summary', ({ data }) => {
  const event = JSON.parse(data)
  const { summary, title, elapsedMs, speed, notices, source, phase, timesOf } = event
  document.body.classList.add('simulating')
  document.body.classList.remove('disconnected')
  window.clearTimeout(silence)
  if (phase === 'running')
    silence = window.setTimeout(() => disconnect('no reply', 'bad'), SILENT_MS)
  const running = elapsedMs === undefined ? 'starting' : `running ${duration(elapsedMs)}`
  setText(
    'clock',
    `${title} · ${running} · scenario time ${moment(summary.scenarioNowMs)}, ${speed} x real time`,
  )
  setText('source', `Data: ${source}.`)
  showTraffic(summary, timesOf)
  showCluster(event)
  showCampaigns(summary)
  showEvents(notices)
  if (phase === 'running' && summary.requests > 0 && seen++ % AD_EVERY === 0) void askForAds()
  if (phase === 'over') {
    events.close()
    return disconnect('finished', '')
  }
  const faulty = summary.nodes.find((node) => node.phase !== 'up')
  if (phase === 'running' && faulty) setState(`${faulty.name} ${faulty.phase}`, 'bad')
  else setState(...STATES[phase])
})

/** Hides the simulator's figures and buttons, which are no longer current. */
function disconnect(text, tone) {
  if (document.body.classList.contains('simulating')) document.body.classList.add('disconnected')
  setState(text, tone)
}

function setState(text, tone) {
  setText('state', text)
  $('state').className = `state ${tone}`
}
