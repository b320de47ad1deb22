import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { json } from 'node:stream/consumers'
import { WebSocket, WebSocketServer } from 'ws'
import { postgresPool } from '../../processes/support/postgres-pool.ts'
import { verify } from '../harness/measure.ts'
import { openServer, type StoreKind } from './app-node.ts'
import { jsonItems } from './baselines.ts'
import { type Baseline, type Item, item, times } from './operation.ts'

/** Each baseline sends `size` items as JSON, and gets them back. */
export const bareHttp: Baseline = {
  name: 'node:http',
  async prepare(size, scope) {
    const { url } = await openServer(
      scope,
      (incoming, response) =>
        void json(incoming).then((body) => response.end(JSON.stringify(body))),
    )
    const [items, agent] = [times(size, item), new Agent({ keepAlive: true })]
    return async () => {
      const [response] = await once(
        request(url, { method: 'POST', agent }).end(JSON.stringify(items)),
        'response',
      )
      verify('items', ((await json(response as IncomingMessage)) as Item[]).length, size)
    }
  },
}

export const bareSocket: Baseline = {
  name: 'ws',
  async prepare(size, scope) {
    const { server, url } = await openServer(scope)
    new WebSocketServer({ server }).on('connection', (peer) =>
      peer.on('message', (frame: Buffer) =>
        peer.send(JSON.stringify(JSON.parse(frame.toString()))),
      ),
    )
    const [items, socket] = [
      times(size, item),
      scope.adopt(new WebSocket(url), (each) => each.terminate()),
    ]
    await once(socket, 'open')
    return async () => {
      socket.send(JSON.stringify(items))
      verify('items', JSON.parse(String((await once(socket, 'message'))[0])).length, size)
    }
  },
}

const barePg: Baseline<{ readonly url: string | undefined }> = {
  name: 'pg',
  async prepare(size, scope, { url }) {
    const [items, pool] = [times(size, item), scope.adopt(postgresPool(url), (each) => each.end())]
    await pool.query('create table if not exists plain (id int primary key, state text)')
    const text =
      'insert into plain values (1, $1) on conflict (id) do update set state = $1 returning state'
    return async () => {
      const { rows } = await pool.query({ name: 'put', text, values: [JSON.stringify(items)] })
      verify('items', JSON.parse(rows[0].state).length, size)
    }
  },
}

export const storeBaseline = (kind: StoreKind): typeof barePg =>
  kind === 'postgres' ? barePg : jsonItems
