import assert from 'node:assert/strict'
import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { buildImage } from '../processes/support/dockerfile.ts'
import { postgresPrograms, startPostgres } from '../processes/support/postgres-server.ts'
import { freePorts } from '../processes/support/real-nodes.ts'
import { program, succeed } from '../processes/support/troupe-command.ts'
import { root } from '../repo/repository.ts'
import { played } from './acceptance-test.ts'

export const appDeploy = played({
  name: 'app-deploy',
  proves:
    "A real API server accepts the manifests of a new project, and its Dockerfile's commands start a node. Needs etcd, kube-apiserver, kubectl and docker-compose.",
  minutes: 2,
  parts: 1,
  async play() {
    const folder = mkdtempSync(join(tmpdir(), 'troupe-deploy-'))
    try {
      await succeed(root, [process.execPath, 'scripts/pack.mjs'])
      await succeed(folder, [process.execPath, join(root, 'packages/troupe/bin/troupe.js'), 'init'])
      await succeed(folder, ['docker-compose', '-f', 'deploy/compose.yaml', 'config'], {
        POSTGRES_PASSWORD: 'a',
        TROUPE_SECRET: 'b',
        TROUPE_TOKEN: 'the-token-of-the-tests',
      })
      const objects = await applyManifests(folder)
      await runDockerfile(folder)
      return { objects }
    } finally {
      rmSync(folder, { recursive: true })
    }
  },
  figure: ({ objects }) =>
    `${objects} objects accepted under the restricted Pod Security Standard; the node served a call`,
})

async function applyManifests(folder: string) {
  const [client, peer, api] = await freePorts(3)
  const etcdUrl = `http://127.0.0.1:${client}`
  const token = randomUUID()
  writeFileSync(join(folder, 'tokens.csv'), `${token},admin,1,system:masters\n`)
  writeFileSync(
    join(folder, 'key.pem'),
    generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({
      type: 'pkcs1',
      format: 'pem',
    }),
  )
  await using _etcd = program(
    folder,
    `etcd --listen-client-urls=${etcdUrl} --advertise-client-urls=${etcdUrl} --listen-peer-urls=http://127.0.0.1:${peer}`.split(
      ' ',
    ),
  )
  await using server = program(folder, [
    'kube-apiserver',
    `--etcd-servers=${etcdUrl}`,
    `--secure-port=${api}`,
    '--bind-address=127.0.0.1',
    '--advertise-address=127.0.0.1',
    '--endpoint-reconciler-type=none',
    '--cert-dir=certs',
    '--token-auth-file=tokens.csv',
    '--service-account-issuer=test',
    '--service-account-key-file=key.pem',
    '--service-account-signing-key-file=key.pem',
  ])
  await server.line('Serving securely')
  const kubectl = (args: string) =>
    succeed(
      folder,
      `kubectl --kubeconfig=/dev/null --cache-dir=cache -s https://127.0.0.1:${api} --token=${token} --certificate-authority=certs/apiserver.crt ${args}`.split(
        ' ',
      ),
    )
  for (let i = 0; i < 60 && !(await kubectl('get --raw /readyz').catch(() => false)); i++)
    await sleep(1_000)
  await kubectl('label namespace default pod-security.kubernetes.io/warn=restricted')
  const apply = 'apply --validate=strict --warnings-as-errors -f'
  const output = await kubectl(`${apply} deploy/kubernetes-secret.yaml -f deploy/kubernetes.yaml`)
  writeFileSync(
    join(folder, 'wrong.yaml'),
    readFileSync(join(folder, 'deploy/kubernetes.yaml'), 'utf8').replace(
      'livenessProbe',
      'livenesProbe',
    ),
  )
  await assert.rejects(kubectl(`${apply} wrong.yaml`), /unknown field/)
  return output.split(' created').length - 1
}

/** Runs its instructions on this machine, without a container. */
async function runDockerfile(folder: string) {
  await succeed(folder, ['npm', 'install', '--package-lock-only'])
  using image = await buildImage(folder)
  const { app, env, command } = image
  const database = await startPostgres(
    postgresPrograms() ?? assert.fail('PostgreSQL is not installed'),
  )
  try {
    const [port] = await freePorts(1)
    const url = `http://127.0.0.1:${port}`
    Object.assign(env, {
      TROUPE_STORE: database.url,
      TROUPE_SECRET: randomUUID(),
      TROUPE_TOKEN: randomUUID(),
      TROUPE_PORT: String(port),
      TROUPE_URL: url,
      TROUPE_HOST: '127.0.0.1',
      TROUPE_CLUSTER_HOST: '127.0.0.1',
    })
    await using node = program(app, command, env)
    await node.line('node is ready')
    for (const path of readFileSync(join(folder, 'deploy/kubernetes.yaml'), 'utf8').match(
      /\/_troupe\/\w+/g,
    )!)
      assert.equal((await fetch(url + path)).status, 200)
    await succeed(app, 'node_modules/.bin/troupe call order 1 place 5'.split(' '), env)
    assert.equal((await node.stop()).code, 0)
  } finally {
    await database.stop()
  }
}
