// A relay on loopback for all connections of some nodes, which can make chosen pairs fall silent.
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'

/** A client names itself and its target port in a first line; see `tally-sample.ts`. */
export async function startSwitchboard() {
  const sockets = new Set<Socket>()
  const board = {
    port: 0,
    /** While this holds, bytes wait in both directions, as TCP would retransmit them. */
    isCut: (_client: string, _targetPort: number): boolean => false,
    close(): void {
      board.isCut = () => false
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
  const track = (socket: Socket): Socket => {
    sockets.add(socket)
    return socket.on('error', () => {}).on('close', () => sockets.delete(socket))
  }

  async function relay(client: Socket): Promise<void> {
    const [first] = (await once(client, 'data')) as [Buffer]
    client.pause().unshift(first.subarray(first.indexOf('\n') + 1))
    const [name = '', port] = first.toString('latin1', 0, first.indexOf('\n')).split(' ')
    const whenOpen = async () => {
      while (board.isCut(name, Number(port))) await sleep(50)
    }
    const copy = async (from: Socket, to: Socket) => {
      try {
        for await (const bytes of from) await whenOpen().then(() => to.write(bytes))
      } catch {}
      await whenOpen()
      to.end()
    }
    await whenOpen()
    const target = track(connect({ port: Number(port), host: '127.0.0.1', noDelay: true }))
    await Promise.all([copy(client, target), copy(target, client)])
  }

  const server = createServer(
    { noDelay: true },
    (client) => void relay(track(client)).catch(() => {}),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  board.port = (server.address() as AddressInfo).port
  return board
}
