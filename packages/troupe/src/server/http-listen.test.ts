import { createServer } from 'node:http'
import { expect, it, vi } from 'vitest'
import { listen } from './http-listen.ts'

it('listen falls back from :: to 0.0.0.0 on a machine without IPv6, but fails for ::1', async () => {
  const server = createServer()
  const hosts: unknown[] = []
  vi.spyOn(server, 'address').mockReturnValue({ address: '', family: '', port: 7070 })
  vi.spyOn(server, 'listen').mockImplementation((...[, host]: unknown[]) => {
    hosts.push(host)
    const error = Object.assign(new Error('no IPv6'), { code: 'EAFNOSUPPORT' })
    queueMicrotask(() => server.emit(host === '0.0.0.0' ? 'listening' : 'error', error))
    return server
  })

  await expect(listen(server, '::1', 7070)).rejects.toThrow('cannot listen on ::1')
  expect(await listen(server, '::', 7070)).toBe(7070)
  expect(hosts).toEqual(['::1', '::', '0.0.0.0'])
})
