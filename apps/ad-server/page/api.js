// Calls of the admin API and the dashboard, and the forms and polls that make them.
import { say, update } from './dom.js'

export async function request(method, path, body) {
  const { token } = sessionStorage
  // `fetch` refuses such a header, and sends nothing.
  if (/[^ -\u00ff]/.test(token)) {
    signIn('')
    throw new Error('the admin token is wrong: it has a character that no token can have')
  }
  const response = await fetch(`/v1/admin${path}`, {
    method,
    headers: {
      authorization: `Bearer ${token}`,
      'content-type': 'application/json',
    },
    signal: AbortSignal.timeout(20_000),
    ...(body && { body: JSON.stringify(body) }),
  }).catch((cause) => {
    throw new Error('the server does not reply', { cause })
  })
  if (response.ok) return response
  // The user may have entered another token while this request was in flight.
  if (response.status === 401 && token === sessionStorage.token) signIn('')
  const { error = `the server replied with status ${response.status}` } = await response
    .json()
    .catch(() => ({}))
  throw new Error(inFormTerms(error.message ?? error))
}

export const api = async (method, path, body) => (await request(method, path, body)).json()

/** The API speaks of JSON keys, and the forms of labels. */
function inFormTerms(message) {
  return message
    .replace(/(^|; )(?:\w+\[\d+\]\.)?(\w+)/g, (all, start, key) =>
      LABELS.has(key) ? start + LABELS.get(key) : all,
    )
    .replace('change it with PATCH', 'choose another name')
}

const LABELS = new Map([
  ['dailyBudgetMicros', 'Daily budget'],
  ['landingUrl', 'Landing page'],
  ['assetUrl', 'Image URL'],
  ['siteId', 'Site id'],
  ['slotId', 'Slot id'],
])

/** An empty token signs out. */
export function signIn(token) {
  sessionStorage.token = token
  for (const part of document.querySelectorAll('.admin')) part.hidden = token === ''
  for (const part of document.querySelectorAll('.guest')) part.hidden = token !== ''
}

const polls = []
/** How long figures stay on the page while their next load gets no reply. */
const LATE_MS = 5_000

/** Shows what `load` returns, regularly and after each action. A slow server is asked less often. */
export function poll(everyMs, output, load, show) {
  let [started, shown] = [0, 0]
  const run = async () => {
    if (!sessionStorage.token || document.hidden) return
    const number = ++started
    const fail = (reason) => number > shown && say(output, `Not up to date: ${reason}`, 'bad')
    const late = window.setTimeout(() => fail('waiting for the server'), LATE_MS)
    try {
      const loaded = await load()
      if (number < shown) return
      shown = number
      show(loaded)
      say(output, '')
    } catch (error) {
      fail(error.message)
    } finally {
      window.clearTimeout(late)
    }
  }
  const repeat = async () => {
    const startedAt = performance.now()
    await run()
    window.setTimeout(
      () => void repeat(),
      everyMs + Math.min(5_000, 2 * (performance.now() - startedAt)),
    )
  }
  polls.push(run)
  window.setTimeout(() => void repeat())
  return run
}

/** The timers that clear the outcomes on the page, by output. */
const outcomes = new Map()
const OUTCOME_MS = 30_000

function clearOutcome(output) {
  window.clearTimeout(outcomes.get(output))
  outcomes.delete(output)
  say(output, '')
}

/**
 * Runs an action, and shows its outcome in `output` for a while, or until the next action. A second press meanwhile
 * does nothing.
 */
export async function act(output, work) {
  if (output.className === 'working') return
  for (const earlier of outcomes.keys()) clearOutcome(earlier)
  say(output, 'Working…', 'working')
  output.scrollIntoView({ block: 'nearest' })
  const outcome = await Promise.try(work).then(
    (text) => [text, 'good'],
    (error) => [error.message, 'bad'],
  )
  const { top, bottom } = output.getBoundingClientRect()
  say(output, ...outcome)
  // The outcome may be longer than its placeholder. But a user who has scrolled away is left alone.
  if (bottom > 0 && top < innerHeight) output.scrollIntoView({ block: 'nearest' })
  outcomes.set(
    output,
    window.setTimeout(() => clearOutcome(output), OUTCOME_MS),
  )
  for (const run of polls) void run()
}

// An action can end between the two clicks of a double click, and its button may then mean the opposite.
document.addEventListener(
  'click',
  (event) => {
    if (event.detail < 2 || !event.target.closest('button')) return
    event.preventDefault()
    event.stopPropagation()
  },
  { capture: true },
)

export function onSubmit(form, work) {
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    void act(form.querySelector('output'), () => work(Object.fromEntries(new FormData(form))))
  })
}

/** Calls a route of the demo or its dashboard. They need no token, and accept only requests from this machine's pages. */
export async function demo(method, path) {
  // A restart takes up to 30 s.
  const response = await fetch(path, { method, signal: AbortSignal.timeout(60_000) }).catch(
    (cause) => {
      throw new Error('the demo does not reply', { cause })
    },
  )
  const { result, error = `status ${response.status}` } = await response.json().catch(() => ({}))
  if (!response.ok) throw new Error(error.message ?? error)
  return result
}

/** Points `link` to the diagram of the takedown that was requested at `sentAt`. Only the demo records one. */
export async function linkTakedown(link, sentAt) {
  if (!document.body.classList.contains('simulating')) return
  const path = '/_troupe/timeline?id=takedowns&name=WriteMajority&actors=true'
  // The timeline does not wait long for the records of a busy node.
  for (let attempt = 0; attempt < 3; attempt++) {
    const page = await demo('GET', path).catch(() => {})
    const write = page?.entries.find(({ at, status }) => at >= sentAt && status === 'done')
    if (write) return update(link, { href: `/_troupe/#timeline?flow=${write.seq}`, hidden: false })
  }
}
