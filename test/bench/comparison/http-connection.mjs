// An HTTP/1.1 client on a bare socket. It costs little CPU time, and sees exactly which calls were confirmed.
import { once } from 'node:events'
import { connect } from 'node:net'

/** The connection with this index to a side. `call` resolves only if the side confirmed the call. */
export async function httpConnection(side, index) {
  const { post, close } = await open(side.ports[index % side.ports.length])
  async function call(type, id, method, argument, key) {
    const request = side.request(type, id, method, JSON.stringify(argument))
    const { status, body } = await post(request, key)
    if (status === 200) return side.result(JSON.parse(body || 'null'))
    throw new Error(`${type}.${method} returned ${status}: ${body.slice(0, 200)}`)
  }
  return { call, close }
}

async function open(port) {
  const socket = connect({ host: '127.0.0.1', port, noDelay: true }).setEncoding('latin1')
  await once(socket, 'connect')
  let waiting, text
  socket.on('data', (chunk) => {
    const reply = parse((text += chunk))
    if (reply) waiting.resolve(reply)
  })
  socket.on('error', () => {})
  socket.on('close', () => waiting?.reject(new Error('the connection was closed')))
  const post = ({ path, headers = '', body }, key) =>
    new Promise((resolve, reject) => {
      if (socket.destroyed) return reject(new Error('the connection was closed'))
      waiting = { resolve, reject }
      text = ''
      const head = `host: 127.0.0.1:${port}\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n`
      socket.write(
        `POST ${path} HTTP/1.1\r\n${head}${headers}${key ? `idempotency-key: ${key}\r\n` : ''}\r\n${body}`,
      )
    })
  return { post, close: () => socket.destroy() }
}

/** Undefined until the reply is complete. Bodies are JSON on one line. */
function parse(text) {
  const end = text.indexOf('\r\n\r\n')
  if (end < 0) return undefined
  const [status, head, body] = [Number(text.slice(9, 12)), text.slice(0, end), text.slice(end + 4)]
  if (!/^transfer-encoding: chunked/im.test(head))
    return body.length >= Number(/^content-length: (\d+)/im.exec(head)?.[1] ?? 0)
      ? { status, body }
      : undefined
  if (!/(^|\r\n)0\r\n\r\n$/.test(body)) return undefined
  return {
    status,
    body: body
      .split('\r\n')
      .filter((_, i) => i % 2 === 1)
      .join(''),
  }
}
