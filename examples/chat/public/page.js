const server = document.documentElement.dataset.server || location.origin
// With a bundler: import { connect } from 'troupe/client'
const { connect } = await import(`${server}/_troupe/client.js`)

const $ = (id) => document.getElementById(id)
let account = null
let client
/** Aborts when the user signs out. */
let session = new AbortController()
let room = ''
let visit = new AbortController()
let unsent = 0

/** Each user gets a new client. Closing the old one ends its calls and subscriptions. */
function useAccount(next) {
  session.abort()
  visit.abort()
  session = new AbortController()
  account = next
  showAccount()
  if (account === null) return $('name').focus()
  const { signal } = session
  client = connect(server, { userToken: account.token, signal, onStatus: showStatus })
  return openRoom()
}

/** Joins the room that the URL names, and shows its messages and members as they change. */
async function openRoom() {
  if (account === null) return
  visit.abort()
  visit = new AbortController()
  const { signal } = visit
  room = new URLSearchParams(location.hash.slice(1)).get('room') || 'general'
  showRoom()
  try {
    await client.room(room, { signal }).join()
    showAccess(true, 'No messages yet.')
    // Both loops go on through reconnects, crashes and deploys.
    await Promise.all([followMessages(signal), watchPeople(signal)])
  } catch (error) {
    if (signal.aborted) return
    visit.abort()
    showAccess(false, '')
    $('retry').hidden = false
    showProblem(error)
  }
}

async function followMessages(signal) {
  const options = { last: 50, follow: true, signal }
  for await (const message of client.room.stream(room, 'messages', options)) {
    const { scrollHeight, scrollTop, clientHeight } = $('history')
    $('messages').append(messageElement(message))
    showHistoryStart()
    if (scrollHeight - scrollTop - clientHeight < 40) scrollToEnd()
  }
}

async function watchPeople(signal) {
  for await (const people of client.room.watch(room, { signal }).people())
    $('members').replaceChildren(...people.members.map((name) => memberElement(name, people)))
}

async function loadEarlier() {
  const first = $('messages').firstChild
  const options = { last: 50, before: Number(first.dataset.seq) }
  const earlier = []
  for await (const message of client.room.stream(room, 'messages', options))
    earlier.push(messageElement(message))
  if (first !== $('messages').firstChild) return // a second click, or another room
  const { top } = first.getBoundingClientRect()
  first.before(...earlier)
  showHistoryStart()
  $('history').scrollBy(0, first.getBoundingClientRect().top - top)
}

async function post(text) {
  $('sending').textContent = `Sending ${++unsent}…`
  scrollToEnd()
  try {
    await client.room(room).post(text)
  } finally {
    $('sending').textContent = --unsent === 0 ? '' : `Sending ${unsent}…`
  }
}

async function signIn(name) {
  const url = `${server}/sign-in?${new URLSearchParams({ name })}`
  const response = await fetch(url, { method: 'POST' })
  const text = await response.text()
  if (!response.ok) throw new Error(text)
  void useAccount({ name, token: text, rooms: [] })
}

function signOut() {
  sessionStorage.removeItem('account')
  history.replaceState(null, '', location.pathname + location.search)
  void useAccount(null)
}

/** Also removes all that the previous user has seen or typed. */
function showAccount() {
  for (const id of ['problem', 'status', 'rooms', 'room', 'messages', 'members'])
    $(id).replaceChildren()
  for (const form of document.forms) form.reset()
  document.title = 'Chat'
  $('me').textContent = account?.name ?? ''
  $('sign-in').hidden = account !== null
  $('chat').hidden = $('account').hidden = account === null
}

function showStatus(status) {
  $('status').textContent = status === 'offline' ? 'Reconnecting…' : ''
}

function showRoom() {
  if (!account.rooms.includes(room)) account.rooms.push(room)
  sessionStorage.setItem('account', JSON.stringify(account))
  $('rooms').replaceChildren(...account.rooms.map(roomElement))
  document.title = $('room').textContent = `# ${room}`
  $('messages').replaceChildren()
  $('problem').replaceChildren()
  $('retry').hidden = true
  showAccess(false, 'Connecting…')
}

function showAccess(isMember, placeholder) {
  for (const fields of document.querySelectorAll('fieldset')) fields.disabled = !isMember
  $('members').replaceChildren()
  $('empty').textContent = placeholder
  $('earlier').hidden = true
}

function showHistoryStart() {
  $('empty').textContent = ''
  $('earlier').hidden = $('messages').firstChild.dataset.seq === '1'
}

function showProblem({ code = '', message, name }) {
  if (name === 'AbortError') return // a call of a user who has signed out
  const explanations = {
    FORBIDDEN: `You are not a member of # ${room}. Ask a member to invite ${account?.name}.`,
    UNAUTHENTICATED: 'Your session has ended. Sign out, and sign in again.',
  }
  $('problem').replaceChildren(explanations[code] ?? message, ' ', element('code', {}, code))
}

function scrollToEnd() {
  $('history').scrollTop = $('history').scrollHeight
}

function roomElement(name) {
  const href = `#${new URLSearchParams({ room: name })}`
  const ariaCurrent = name === room ? 'page' : null
  return element('li', {}, element('a', { href, ariaCurrent }, `# ${name}`))
}

function messageElement({ seq, at, entry }) {
  const time = new Date(at).toLocaleTimeString([], { timeStyle: 'short' })
  const message = element(
    'div',
    { className: entry.from === account.name ? 'message mine' : 'message' },
    element('b', {}, entry.from),
    element('time', { dateTime: new Date(at).toISOString() }, time),
    element('p', { dir: 'auto' }, entry.text),
  )
  message.dataset.seq = seq
  return message
}

function memberElement(name, { owner, online }) {
  const status = online.includes(name) ? 'online' : 'offline'
  const dot = element('span', { className: `dot ${status}`, role: 'img', ariaLabel: status })
  const item = element('li', {}, dot, element('span', { className: 'name' }, name))
  if (name === owner) item.append(element('small', { className: 'muted' }, 'owner'))
  else if (account.name === owner) {
    const onclick = () => client.room(room).remove(name).catch(showProblem)
    const properties = { className: 'link', ariaLabel: `Remove ${name}`, onclick }
    item.append(element('button', properties, 'Remove'))
  }
  return item
}

/** Strings become text nodes, so what users write is never parsed as HTML. */
function element(tag, properties, ...children) {
  const node = Object.assign(document.createElement(tag), properties)
  node.append(...children)
  return node
}

/** Passes the form's text to `action`, and puts it back if that fails. */
function onSubmit(id, action) {
  $(id).onsubmit = async (event) => {
    event.preventDefault()
    const input = $(id).querySelector('input')
    const text = input.value.trim()
    if (text === '') return
    input.value = ''
    $('problem').replaceChildren()
    const { signal } = session
    try {
      await action(text)
    } catch (error) {
      if (signal.aborted) return
      input.value ||= text
      showProblem(error)
    }
  }
}

onSubmit('sign-in', (name) => signIn(name.toLowerCase()))
onSubmit('post', post)
onSubmit('invite', (name) => client.room(room).invite(name.toLowerCase()))
onSubmit('join', (name) => (location.hash = new URLSearchParams({ room: name.toLowerCase() })))
$('earlier').onclick = () => loadEarlier().catch(showProblem)
$('retry').onclick = openRoom
$('sign-out').onclick = signOut
window.onhashchange = openRoom
await useAccount(JSON.parse(sessionStorage.getItem('account')))
