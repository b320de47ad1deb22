// Imported before an app. Sends each connection through the relay of `switchboard.ts` that `SWITCHBOARD` names.
import { Socket } from 'node:net'

const [relayPort, self] = process.env.SWITCHBOARD.split(' ')
const connect = Reflect.get(Socket.prototype, 'connect')

Socket.prototype.connect = function (target) {
  const port = Array.isArray(target) ? target[0]?.port : target
  if (!Number(port)) return connect.call(this, target)
  connect.call(this, Number(relayPort), '127.0.0.1').write(`${self} ${port}\n`)
  return this
}
