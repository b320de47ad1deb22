// Helpers of the page. Text from outside is inserted as text, never as markup.

export const $ = (id) => document.getElementById(id)

export function element(tag, properties, ...children) {
  const made = Object.assign(document.createElement(tag), properties)
  made.append(...children)
  return made
}

/** Writes only what differs, so that a selection stays, an image is not loaded again, and a screen reader is quiet. */
export function update(target, properties) {
  for (const [name, value] of Object.entries(properties))
    if (target[name] !== value) target[name] = value
}

export function say(output, textContent, className = '') {
  update(output, { textContent, className })
}

/** Fills a table body that has nothing to focus. */
export function setRows(body, rows) {
  while (body.rows.length > rows.length) body.deleteRow(-1)
  for (const [i, cells] of rows.entries()) {
    const row = body.rows[i] ?? body.insertRow()
    for (const [j, text] of cells.entries()) say(row.cells[j] ?? row.insertCell(), text)
  }
}

/** Keeps the choice, and leaves an open list alone if nothing has changed. */
export function setOptions(list, values) {
  if ([...list.options].map(({ value }) => value).join('\n') === values.join('\n')) return
  const chosen = list.value
  list.replaceChildren(...values.map((value) => new Option(value, value, false, value === chosen)))
}

export const count = (n) => Math.round(n).toLocaleString('en')
export const dollars = (micros, maximumFractionDigits = micros < 1e6 ? 4 : 2) =>
  `$${(micros / 1e6).toLocaleString('en', { minimumFractionDigits: 2, maximumFractionDigits })}`
export const micros = (text) => Math.round(Number(text) * 1e6)
