// The list of campaigns, and the forms that create and change them.
import { act, api, linkTakedown, onSubmit } from './api.js'
import { $, count, dollars, element, micros, say, setOptions, update } from './dom.js'
import { onToday, todayOf } from './report.js'
import { sizeOf, sizes } from './sites.js'

/** By campaign id. Rows are updated in place, so that focus, typed text and open details stay. */
const rows = new Map()

export function showCampaigns(campaigns, spend, nodes) {
  const listed = new Set(campaigns)
  const spendById = new Map(spend.map((each) => [each.campaignId, each]))
  for (const campaign of campaigns)
    (rows.get(campaign.campaignId) ?? addRow(campaign)).campaign = campaign
  for (const [id, row] of rows) {
    // A removed campaign stays for a while, to show it leaving the nodes.
    row.removedAt = listed.has(row.campaign) ? undefined : (row.removedAt ?? Date.now())
    // That time starts when the outcome of the removal is shown.
    if (row.removedAt && row.outcome.className === 'working') row.removedAt = Date.now()
    showRow(row, spendById.get(id), nodes)
  }
  $('no-campaigns').hidden = rows.size > 0
  setOptions($('create').elements.size, sizes())
}

const copyOf = (template) => $(template).content.firstElementChild.cloneNode(true)

function addRow({ campaignId }) {
  const item = copyOf('campaign-row')
  const part = (name) => item.querySelector(`.${name}`)
  part('head').after(element('p', { className: 'cannot-serve bad' }))
  const row = { item, part, outcome: part('outcome'), creatives: new Map() }
  const path = `/campaigns/${encodeURIComponent(campaignId)}`
  const send = (method, suffix, done) =>
    act(row.outcome, async () => {
      const [startedAt, sentAt] = [performance.now(), Date.now()]
      part('takedown').hidden = true
      await api(method, `${path}${suffix}`)
      if (suffix !== '/resume') void linkTakedown(part('takedown'), sentAt)
      return `${done} in ${count(performance.now() - startedAt)} ms.`
    })
  part('toggle').addEventListener('click', () => {
    if (row.campaign.status === 'Active')
      void send('POST', '/pause', 'Paused on a majority of the nodes')
    else void send('POST', '/resume', 'Resumed')
  })
  part('remove').addEventListener('click', () => {
    if (confirm(`Remove ${campaignId} and its creatives? It stays in the report.`))
      void send('DELETE', '', 'Removed on a majority of the nodes')
  })
  onSubmit(part('edit'), async (typed) => {
    const { bid, budget } = part('edit').elements
    // An untouched bid is left out, since a new one replaces the bids by hour.
    const saved = await api('PATCH', path, {
      ...(bid.value !== bid.defaultValue && { maxCpmMicros: micros(typed.bid) }),
      ...(budget.value !== budget.defaultValue && {
        dailyBudgetMicros: budgetOf(typed.budget, typed.bid),
      }),
    })
    showAmounts(part('edit'), saved)
    if (bid.value === typed.bid && budget.value === typed.budget) part('edit').reset()
    return 'Saved.'
  })
  onSubmit(part('add'), async (typed) => {
    const creative = creativeOf(row.campaign, typed)
    await api('POST', `${path}/creatives`, creative)
    return `Added ${creative.creativeId}.`
  })
  $('managed').prepend(item)
  rows.set(campaignId, row)
  return row
}

/** A browser shows a new default only in a field that the user has not typed in. */
function showAmounts({ elements }, { maxCpmMicros, dailyBudgetMicros }) {
  update(elements.bid, { defaultValue: String(maxCpmMicros / 1e6) })
  update(elements.budget, { defaultValue: String(dailyBudgetMicros / 1e6) })
}

function showRow(row, spend, nodes) {
  const { campaign, item, part, removedAt } = row
  const { campaignId, advertiserId, name = campaignId, creatives } = campaign
  const entries = nodes.map((node) => node.entries[`${advertiserId}|${campaignId}`] ?? 0)
  if (Date.now() - removedAt > 10_000 && !entries.some(Boolean)) {
    if (item.contains(document.activeElement)) $('manage-title').focus({ preventScroll: true })
    item.remove()
    rows.delete(campaignId)
  }
  const write = (target, textContent) => update(part(target), { textContent })
  const status = removedAt ? 'Removed' : campaign.status
  update(item, { className: status.toLowerCase() })
  write('name', name)
  write('status', status)
  const problem = status === 'Active' && spend?.problem
  update(part('cannot-serve'), {
    hidden: !problem,
    textContent: problem ? `Not serving. ${problem}` : '',
  })
  write(
    'bid',
    `${advertiserId} · bid ${dollars(campaign.maxCpmMicros, 3)} per 1,000${campaign.cpmMicrosByHour ? ', varies by hour' : ''}`,
  )
  showToday(row)
  write('toggle', campaign.status === 'Active' ? 'Pause' : 'Resume')
  part('toggle').disabled = part('remove').disabled = removedAt !== undefined
  showImage(part('ad'), creatives.find(({ width, height }) => 2 * height > width) ?? creatives[0])
  showAmounts(part('edit'), campaign)
  setOptions(part('add').elements.size, sizes())
  update(part('add').elements.landingUrl, { defaultValue: creatives[0]?.landingUrl ?? '' })
  const heldTone = status === 'Active' ? 'good' : 'bad'
  const copies = nodes.map((node, i) =>
    element(
      'span',
      { className: `badge ${entries[i] > 0 && node.isReachable ? heldTone : ''}` },
      `${node.name}: ${node.isReachable ? held(entries[i]) : 'unknown (unreachable)'}`,
    ),
  )
  part('copies').replaceChildren('Index entries', ...copies)
  if (spend === undefined) return
  const { spentMicros, plannedMicros, budgetMicros } = spend
  write(
    'money',
    `${dollars(spentMicros)} spent · plan ${dollars(plannedMicros)} · budget ${dollars(budgetMicros)}`,
  )
  part('meter b').style.width = share(spentMicros / budgetMicros)
  part('meter i').style.left = share(plannedMicros / budgetMicros)
  showCreatives(row, spend.creatives)
}

function showToday({ campaign, part }) {
  const today = todayOf(campaign.campaignId)
  if (today === undefined) return
  const textContent = `Today: ${counted(today.impressions, 'impression')}, ${counted(today.clicks, 'click')}`
  update(part('today'), { textContent })
}

onToday(() => rows.forEach(showToday))

function showImage(image, creative) {
  image.hidden = creative === undefined
  if (creative && image.getAttribute('src') !== creative.assetUrl) image.src = creative.assetUrl
}

function showCreatives({ campaign, part, creatives: lines }, learned) {
  for (const [id, line] of lines) {
    if (campaign.creatives.some(({ creativeId }) => creativeId === id)) continue
    line.remove()
    lines.delete(id)
  }
  for (const creative of campaign.creatives) {
    const { creativeId, landingUrl } = creative
    if (!lines.has(creativeId))
      lines.set(creativeId, part('learned').appendChild(copyOf('creative-row')))
    const line = lines.get(creativeId)
    const link = line.querySelector('a')
    showImage(line.querySelector('img'), creative)
    update(link, { textContent: creativeId, title: `${sizeOf(creative)}, leads to ${landingUrl}` })
    // A path belongs to the publisher's site, and would lead nowhere from this page.
    if (/^https?:/i.test(landingUrl)) link.href = landingUrl
    else link.removeAttribute('href')
    const {
      impressions = 0,
      clicks = 0,
      clickRate,
      deviation,
    } = learned.find((each) => each.creativeId === creativeId) ?? {}
    say(line.cells[1], count(impressions))
    say(line.cells[2], count(clicks))
    say(line.cells[3], impressions > 0 ? `${share(clickRate)} ± ${share(deviation)}` : 'unknown')
  }
}

const share = (value) => `${(100 * Math.min(1, value || 0)).toFixed(2)}%`
const held = (entries) => (entries > 0 ? count(entries) : 'none')
const counted = (n, noun) => `${count(n)} ${noun}${n === 1 ? '' : 's'}`

/** The API accepts any budget, but below one impression the campaign would look active and show no ads. */
function budgetOf(typed, bid) {
  if (micros(typed) >= Math.max(1, Math.floor(micros(bid) / 1_000))) return micros(typed)
  throw new Error(
    `Daily budget: $${micros(typed) / 1e6} cannot pay for one impression. To stop spending, pause the campaign.`,
  )
}

function creativeOf({ campaignId, creatives = [] }, { size, landingUrl, assetUrl }) {
  const [width, height] = size.split('x').map(Number)
  const taken = new Set(creatives.map(({ creativeId }) => creativeId))
  let creativeId = `${campaignId}-${size}`
  for (let n = 2; taken.has(creativeId); n++) creativeId = `${campaignId}-${size}-${n}`
  return { creativeId, width, height, landingUrl, assetUrl: assetUrl || undefined }
}

onSubmit($('create'), async ({ name, bid, budget, categories, ...creative }) => {
  const campaignId =
    name
      .toLowerCase()
      .match(/[\p{L}\p{M}\p{N}]+/gu)
      ?.join('-') ?? 'campaign'
  await api('POST', '/campaigns', {
    campaignId,
    name: name.trim(),
    maxCpmMicros: micros(bid),
    dailyBudgetMicros: budgetOf(budget, bid),
    categories: categories
      .split(',')
      .map((each) => each.trim())
      .filter(Boolean),
    creatives: [creativeOf({ campaignId }, creative)],
  })
  return `Created ${campaignId}.`
})
