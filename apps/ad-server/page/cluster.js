// The top of the demo's page: the three actors, the nodes that run them, and the tour.
// Elements are updated in place, so that a button keeps the focus.
import { act, demo } from './api.js'
import { $, count, element, say, update } from './dom.js'

export function showCluster({ summary, texts, tour }) {
  showActors(texts)
  showNodes(summary.nodes, tour.campaign)
  showTour(tour)
  say($('replicas'), texts.replicas, 'quiet')
}

function showActors({ actors, index }) {
  const list = $('actor-rows')
  if (list.childElementCount === 0)
    for (const { name, job } of actors) {
      const cells = ['', job, ''].map((text) => element('dd', {}, text))
      list.append(element('div', {}, element('dt', {}, name), ...cells))
    }
  for (const [i, { where, activity }] of actors.entries()) {
    say(list.children[i].children[1], where)
    say(list.children[i].children[3], activity, 'activity')
  }
  say($('index-lines'), index.join(' '), 'quiet')
}

/** Returns the child of `list` at `index`. A missing one is copied from the template, and passed to `setUp`. */
function itemOf(list, index, template, setUp) {
  if (list.children[index] === undefined) {
    list.append($(template).content.firstElementChild.cloneNode(true))
    setUp(list.lastElementChild)
  }
  return list.children[index]
}

/** Every other phase is a fault. */
const PHASE_TONES = { up: 'good', starting: '' }
const NAMES_SHOWN = 6
/** The most entries of the tour's campaign in any replica so far, which fill a node's bar. */
let mostEntries = 1

const campaignIdOf = (entityId) => entityId.slice(entityId.indexOf('|') + 1)

function namesText(names) {
  const more = names.length - NAMES_SHOWN
  return (
    names.slice(0, NAMES_SHOWN).join(', ') + (more > 0 ? ` and ${count(more)} more` : '') || 'none'
  )
}

function showNodes(nodes, campaign) {
  for (const [index, node] of nodes.entries()) {
    const card = itemOf($('nodes'), index, 'node-card', (added) => {
      for (const button of added.querySelectorAll('button'))
        button.addEventListener(
          'click',
          () =>
            void act(added.querySelector('output'), () =>
              injectFault(button.textContent, node.name),
            ),
        )
    })
    const show = (name, text, tone = '') =>
      say(card.querySelector(`.${name}`), text, `${name} ${tone}`.trim())
    const known = (text) => (node.isKnown ? text : node.phase === 'down' ? 'none' : 'unknown')
    const tone = PHASE_TONES[node.phase] ?? 'bad'
    const entries = (node.isKnown && node.indexEntriesByCampaign[campaign]) || 0
    mostEntries = Math.max(mostEntries, entries)
    card.classList.toggle('faulty', tone === 'bad')
    show('name', node.name)
    show('phase', node.phase, tone)
    show('auctioneers', known(namesText(node.auctioneers)))
    show('campaigns', known(namesText(node.campaigns.map(campaignIdOf))))
    show('entries', known(`${count(node.indexEntries)} entries`))
    show(
      'chosen',
      campaign ? `${campaignIdOf(campaign)}: ${known(`${count(entries)} entries`)}` : '',
    )
    show(
      'process',
      `${node.isKnown ? `${count(node.requestsPerSecond)} requests/s · ` : ''}port ${node.httpPort} · restarts ${node.restarts}`,
      'quiet',
    )
    card.querySelector('.meter b').style.width = `${(100 * entries) / mostEntries}%`
    const faults = [
      node.phase === 'down' ? 'Restart' : 'Kill',
      node.phase === 'isolated' ? 'Heal' : 'Isolate',
    ]
    for (const [i, button] of card.querySelectorAll('button').entries())
      update(button, { textContent: faults[i], ariaLabel: `${faults[i]} ${node.name}` })
  }
  while ($('nodes').childElementCount > nodes.length) $('nodes').lastElementChild.remove()
  const logged = nodes.flatMap(({ name, phase, errors }) =>
    phase === 'failing'
      ? `Errors on ${name}: ${count(errors.count)}. Latest: ${errors.latest}`
      : [],
  )
  say($('node-errors'), logged.join('\n'), 'bad')
}

const DONE = { Kill: 'Killed', Restart: 'Restarted', Isolate: 'Isolated', Heal: 'Healed' }

async function injectFault(fault, node) {
  await demo('POST', `/_troupe/nodes/${fault.toLowerCase()}?node=${node}`)
  return `${DONE[fault]} at ${new Date().toLocaleTimeString()}.`
}

/** The campaign that the steps name. The demo refuses to pause another one. */
let named

function showTour({ unavailable, isAutomatic, campaign, next, startsInMs, steps }) {
  named = campaign
  $('tour').hidden = unavailable !== undefined
  const countdown =
    startsInMs && `Step ${next + 1} starts by itself in ${Math.ceil(startsInMs / 1000)} s.`
  const note = unavailable
    ? `Not available: ${unavailable}.`
    : isAutomatic
      ? 'The terminal runs the steps.'
      : countdown
  say($('tour-note'), note || 'Press the steps in order.', 'quiet')
  for (const [index, { title, does, state, saw, tookMs, timeline }] of steps.entries()) {
    const item = itemOf($('tour'), index, 'tour-step', ({ children: [button, , output] }) =>
      button.addEventListener(
        'click',
        () => button.ariaDisabled === 'true' || void act(output, () => startStep(index)),
      ),
    )
    const [button, doing, , outcome, link] = item.children
    // `aria-disabled` keeps the keyboard's focus on a step while it runs, which `disabled` would drop.
    say(button, `${index + 1}. ${title}`, index === next ? 'primary' : '')
    update(button, { ariaDisabled: String(index !== next) })
    say(doing, does, 'does quiet')
    const took = `Took ${(tookMs / 1000).toFixed(1)}\u00a0s.`
    const texts = {
      waiting: '',
      running: 'Running…',
      passed: [...saw, took].join(' '),
      interrupted: 'Interrupted.',
      failed: `Failed: ${saw.join(' ')}`,
    }
    say(outcome, texts[state], `saw ${state}`)
    link.hidden = timeline === undefined
    update(link, {
      href: new URL(`/_troupe/#timeline?${new URLSearchParams(timeline)}`, location).href,
    })
  }
}

async function startStep(index) {
  await demo('POST', `/tour/${index + 1}?${new URLSearchParams(named && { campaign: named })}`)
  return ''
}
