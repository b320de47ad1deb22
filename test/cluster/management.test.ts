import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { get, type Server } from 'node:http'
import { type ActorRef, ActorSystem, Behaviors } from '@troupe/actor'
import {
  Cluster,
  ClusterSingleton,
  localClusterSettings,
  type ManagementOptions,
  startManagement,
} from '@troupe/cluster'
import { CapturedLogs } from '@troupe/testkit'
import { describe, expect, it } from 'vitest'

const answering = Behaviors.receive<{ readonly replyTo: ActorRef<'here'> }>(({ replyTo }) => {
  replyTo.tell('here')
  return Behaviors.same
})

/** A node on real sockets that is Up, and its endpoint. */
async function managed(options: ManagementOptions = {}) {
  const { logger } = new CapturedLogs()
  const system = ActorSystem.create(Behaviors.empty, 'managed', { logger })
  const cluster = await Cluster.start(system, localClusterSettings())
  await cluster.whenUp({ timeoutMs: 20_000 })
  const { address } = await startManagement(cluster, { port: 0, ...options })
  const request = async (path: string, method = 'GET') => {
    const response = await fetch(`http://${address}${path}`, { method })
    return { status: response.status, body: (await response.json()) as Record<string, unknown> }
  }
  return {
    cluster,
    request,
    address,
    [Symbol.asyncDispose]: () => system.terminate('the test is over'),
  }
}

describe('the management endpoint (ClusterHttpManagementRoutesSpec)', () => {
  it('lists the members, and rejects changes with 403 unless isWritable is set (MBeanSpec)', async () => {
    await using node = await managed()
    const { cluster, request } = node
    const { status, body } = await request('/cluster/members')

    expect(status).toBe(200)
    expect(body['members']).toMatchObject([
      { address: cluster.self.address, status: 'Up', isReachable: true },
    ])
    const path = `/cluster/members/${cluster.self.address}?operation=down`
    expect((await request(path, 'PUT')).status).toBe(403)
    expect((await request('/cluster/members', 'POST')).status).toBe(405)
    expect((await request('/etc/passwd')).status).toBe(404)
    expect(cluster.selfMember?.status).toBe('Up')
  })

  it('lists the node of each singleton, and null for a singleton that is not running', async () => {
    await using node = await managed()
    const { system, self } = node.cluster
    expect((await node.request('/cluster/members')).body['singletons']).toEqual({})
    const singletons = ClusterSingleton.get(system)
    const office = singletons.init({ name: 'office', behavior: () => answering })
    singletons.init({ name: 'vault', behavior: () => answering, role: 'bank' })
    await office.ask<'here'>((replyTo) => ({ replyTo }), { timeoutMs: 20_000 })

    expect((await node.request('/cluster/members')).body['singletons']).toEqual({
      office: self.address,
      vault: null,
    })
  })

  it('serves /alive, and returns 503 from /ready until its readiness check passes (HealthChecksSpec)', async () => {
    let isWarm = false
    await using node = await managed({ readyChecks: { warm: () => isWarm } })

    expect((await node.request('/alive')).status).toBe(200)
    expect(await node.request('/ready')).toEqual({
      status: 503,
      body: { isHealthy: false, failed: ['warm'] },
    })
    isWarm = true
    expect((await node.request('/ready')).status).toBe(200)
  })

  it('does not leak a timer for each request to /ready', async () => {
    await using node = await managed({ readyChecks: { warm: () => true } })
    const { timers } = node.cluster.system.platform
    const before = timers.running().length

    for (let i = 0; i < 20; i++) await node.request('/ready')

    // A few belong to the cluster, and come and go.
    expect(timers.running().length).toBeLessThan(before + 20)
  })

  it('returns 503 from /ready as soon as the system begins to shut down', async () => {
    await using node = await managed()
    let answer: unknown
    node.cluster.system.coordinatedShutdown.addTask('before-service-unbind', 'look', async () => {
      answer = await node.request('/ready')
    })

    await node.cluster.system.terminate()

    expect(answer).toEqual({ status: 503, body: { isHealthy: false, failed: ['stays'] } })
  })

  it(
    'serves custom reports under /reports, and returns 503 for a report that hangs',
    { tags: 'long' },
    async () => {
      const reports = {
        shards: () => ({ accounts: new Map([[7, 2]]) }),
        slow: () => new Promise(() => {}),
      }
      await using node = await managed({ reports })

      expect(await node.request('/reports/shards')).toEqual({
        status: 200,
        body: { accounts: { 7: 2 } },
      })
      expect((await node.request('/reports/slow')).status).toBe(503)
      expect((await node.request('/reports/toString')).body['error']).toContain('/reports/shards')
    },
  )

  it('serves /metrics as plain text for Prometheus if a metrics callback is set, and 404 otherwise', async () => {
    await using node = await managed({ metrics: async () => 'ads_served_total 7\n' })
    await using other = await managed()

    const answer = await fetch(`http://${node.address}/metrics`)

    expect(await answer.text()).toBe('ads_served_total 7\n')
    expect(answer.headers.get('content-type')).toMatch(/^text\/plain/)
    expect((await other.request('/metrics')).status).toBe(404)
    expect((await node.request('/')).body['error']).toContain('/metrics')
  })

  it('makes a member leave on a PUT request if isWritable is set, and stops listening when the actor system terminates', async () => {
    await using node = await managed({ isWritable: true })
    const { address } = node.cluster.self

    expect((await node.request('/cluster/members/x:1?operation=leave', 'PUT')).status).toBe(404)
    expect((await node.request(`/cluster/members/${address}?operation=up`, 'PUT')).status).toBe(400)
    expect((await node.request(`/cluster/members/${address}?operation=leave`, 'PUT')).status).toBe(
      202,
    )
    await node.cluster.system.whenTerminated
    await expect(fetch(`http://${node.address}/alive`)).rejects.toThrow('fetch failed')
  })

  it('keeps serving after its server fails to accept connections with EMFILE', async () => {
    await using node = await managed()
    const servers = new Set<Server>()
    const started = (message: unknown): void => {
      servers.add((message as { readonly server: Server }).server)
    }
    subscribe('http.server.request.start', started)
    await node.request('/alive')
    unsubscribe('http.server.request.start', started)

    for (const server of servers) {
      for (let i = 0; i < 3; i++) server.emit('error', new Error('accept EMFILE'))
    }

    expect(servers.size).toBe(1)
    expect((await node.request('/alive')).status).toBe(200)
  })

  it('fails to start with ADDRESS_IN_USE and a helpful message if its port is taken', async () => {
    await using node = await managed()
    const port = Number(node.address.split(':')[1])

    await expect(startManagement(node.cluster, { port })).rejects.toMatchObject({
      code: 'ADDRESS_IN_USE',
      message: `127.0.0.1:${port} is in use by another program; stop it, or give startManagement another port`,
    })
  })

  it('refuses to bind to a non-loopback host with INSECURE_BIND by default', async () => {
    await using node = await managed()

    await expect(startManagement(node.cluster, { host: '0.0.0.0', port: 0 })).rejects.toMatchObject(
      {
        code: 'INSECURE_BIND',
      },
    )
  })
})

describe('HTTP handling of the management endpoint', () => {
  it('serializes unusual report values, and returns 500 for a circular report or non-string metrics', async () => {
    const circular: unknown[] = []
    circular.push(circular)
    const reports = { 'a b': () => [12n, new Set([1])], none: () => {}, circular: () => circular }
    await using node = await managed({ reports, metrics: () => 5 as never })

    expect((await node.request('/reports/a%20b')).body).toEqual(['12', [1]])
    expect((await node.request('/reports/none')).body).toBeNull()
    expect((await node.request('/reports/circular')).status).toBe(500)
    expect((await node.request('/metrics')).status).toBe(500)
    expect((await node.request('/reports/%')).status).toBe(400)
  })

  it('supports HEAD and lists the allowed methods', async () => {
    await using node = await managed()
    const url = `http://${node.address}/ready`

    expect((await fetch(url, { method: 'HEAD' })).status).toBe(200)
    expect((await fetch(url, { method: 'POST' })).headers.get('allow')).toBe('GET, HEAD')
  })

  it.each([
    [{ host: 'LOCALHOST:1' }, false, 200],
    [{ host: '[::1]:1' }, false, 200],
    [{ host: 'page.example' }, false, 403],
    [{ origin: 'http://page.example' }, false, 403],
    [{ host: 'node.example' }, true, 200],
    [{ host: 'page.example', origin: 'http://page.example' }, true, 403],
  ])(
    'accepts or rejects a request by its Host and Origin headers (headers: %j; isExposed: %s; status: %i)',
    async (headers, isExposed, status) => {
      await using node = await managed({ isExposed })

      const seen = await new Promise((resolve) =>
        get(`http://${node.address}/cluster/members`, { headers }, (response) =>
          resolve(response.resume().statusCode),
        ),
      )

      expect(seen).toBe(status)
    },
  )

  it.each(['/alive', '/ready'])(
    'serves the health probe %s for any Host header, but rejects a request that has an Origin header',
    async (path) => {
      await using node = await managed()
      const statusFor = (headers: Record<string, string>) =>
        new Promise((resolve) =>
          get(`http://${node.address}${path}`, { headers }, (response) =>
            resolve(response.resume().statusCode),
          ),
        )

      expect(await statusFor({ host: 'shop-1.internal' })).toBe(200)
      expect(await statusFor({ host: 'page.example', origin: 'http://page.example' })).toBe(403)
    },
  )
})
