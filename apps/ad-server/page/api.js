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

/** Shows what `load` returns, regularly and after each action. A slow server is asked less often. */
export function poll(everyMs, output, load, show) {
  let [started, shown] = [0, 0]
  const run = async () => {
    if (!sessionStorage.token || document.hidden) return
    const number = ++started
    try {
      const loaded = await load()
      if (number < shown) return
      shown = number
      show(loaded)
      say(output, '')
    } catch (error) {
      if (number > shown) say(output, `Not up to date: ${error.message}`, 'bad')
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

/** Runs an action, and shows its outcome in `output`. A second press meanwhile does nothing. */
export async function act(output, work) {
  if (output.className === 'working') return
  say(output, 'Working…', 'working')
  try {
    say(output, await work(), 'good')
  } catch (error) {
    say(output, error.message, 'bad')
  }
  for (const run of polls) void run()
}

export function onSubmit(form, work) {
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    void act(form.querySelector('output'), () => work(Object.fromEntries(new FormData(form))))
  })
}

/** Calls a route of the dashboard. In the demo it needs no token, and accepts only requests from this machine's pages. */
async function dashboard(method, path) {
  const response = await fetch(`/_troupe/${path}`, { method, signal: AbortSignal.timeout(20_000) })
  const { result, error } = await response.json()
  if (!response.ok) throw new Error(error.message ?? error)
  return result
}

export async function injectFault(fault, node, output) {
  say(output, '')
  await dashboard('POST', `nodes/${fault.toLowerCase()}?node=${node}`).catch((error) =>
    say(output, `${fault} ${node} failed: ${error.message}`, 'bad'),
  )
}

/** Points `link` to the diagram of the takedown that was requested at `sentAt`. Only the demo records one. */
export async function linkTakedown(link, sentAt) {
  if (!document.body.classList.contains('simulating')) return
  const path = 'timeline?id=takedowns&name=WriteMajority&actors=true'
  // The timeline does not wait long for the records of a busy node.
  for (let attempt = 0; attempt < 3; attempt++) {
    const page = await dashboard('GET', path).catch(() => {})
    const write = page?.entries.find(({ at, status }) => at >= sentAt && status === 'done')
    if (write) return update(link, { href: `/_troupe/#timeline?flow=${write.seq}`, hidden: false })
  }
}
