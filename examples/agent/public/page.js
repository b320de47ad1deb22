const server = document.documentElement.dataset.server || location.origin
// With a bundler: import { connect } from 'troupe/client'
const { connect } = await import(`${server}/_troupe/client.js`)

const userToken = (localStorage.guestToken ??= randomHex(32))
const { conversation } = connect(server, { userToken })
if (location.hash === '') history.replaceState(null, '', `#${randomHex(16)}`)
const id = location.hash.slice(1)

const $ = (selector) => document.querySelector(selector)
const OUTCOMES = { done: '', cancelled: 'Stopped', failed: 'The model failed. Ask again.' }
let answer
let note

function show(event) {
  if (event.type === 'question') {
    addParagraph('question').append(event.text)
    answer = addParagraph('answer')
    note = addParagraph('note')
    note.textContent = 'Thinking…'
    showAnswering(true)
  } else if (event.type === 'attempt') {
    if (answer.hasChildNodes()) note.textContent = 'Interrupted. Starting again…'
    answer.replaceChildren()
  } else if (event.type === 'text') {
    answer.append(event.text) // a text node: what a model writes is never parsed as HTML
    note.textContent = 'Writing…'
  } else if (event.type === 'end') {
    note.textContent = OUTCOMES[event.outcome]
    showAnswering(false)
  }
}

function showAnswering(isAnswering) {
  if (document.activeElement === $('#stop')) $('#question').focus()
  $('#welcome').hidden = true
  $('#ask').hidden = $('#ask').disabled = isAnswering
  $('#stop').hidden = !isAnswering
  answer.ariaBusy = isAnswering // screen readers wait for the whole answer
}

function showProblem({ code = '', message }) {
  const text = code === 'FORBIDDEN' ? 'This conversation belongs to another user.' : message
  const label = Object.assign(document.createElement('code'), { textContent: code })
  $('#problem').replaceChildren(text, ' ', label)
}

function addParagraph(className) {
  const paragraph = Object.assign(document.createElement('p'), { className, dir: 'auto' })
  return $('#turns').appendChild(paragraph)
}

function randomHex(bytes) {
  const values = crypto.getRandomValues(new Uint8Array(bytes))
  return Array.from(values, (value) => value.toString(16).padStart(2, '0')).join('')
}

$('form').onsubmit = async (event) => {
  event.preventDefault()
  const text = $('#question').value.trim()
  if (text === '') return
  $('#question').value = ''
  $('#problem').replaceChildren()
  try {
    await conversation(id).ask(text)
  } catch (error) {
    $('#question').value ||= text
    showProblem(error)
  }
}
$('#stop').onclick = () => conversation(id).cancel().catch(showProblem)
$('#new').onclick = () => (location.hash = randomHex(16))
window.onhashchange = () => location.reload()
$('#ask').disabled = false

try {
  // Yields the stored events and then each new one, through reconnects, crashes and deploys.
  for await (const { entry } of conversation.stream(id, 'events', { follow: true })) show(entry)
} catch (error) {
  showProblem(error)
  $('#welcome').hidden = $('#question').disabled = $('#ask').disabled = true
}
