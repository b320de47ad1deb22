/** The security parameters of libpq that the driver ignores. Each is honored or refused here. */
import type { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'

/** How the server may authenticate this client. */
export interface LoginRules {
  readonly channelBinding: string
  /** The methods that `require_auth` allows. */
  readonly methods: readonly string[]
}

/** The part of `pg.Client` that logs in. */
export interface LoggingIn {
  readonly ssl: unknown
  readonly connection: EventEmitter & { readonly stream: Socket }
  enableChannelBinding: boolean
  /** Null once the server has proved that it knows the password. */
  readonly saslSession?: unknown
}

/** Reads the rules from a URL's parameters or, as libpq does, from variables. Throws for one that cannot be met. */
export function loginRules(parameters: Readonly<Record<string, string>>): LoginRules {
  const settings: Record<string, string> = {}
  for (const [name, [variable, pattern, advice]] of Object.entries(PARAMETERS)) {
    const value = (settings[name] = parameters[name] ?? process.env[variable] ?? '')
    if (value !== '' && !pattern.test(value))
      throw new Error(
        `${name in parameters ? `${name} in the URL` : variable} cannot be honored; ${advice}`,
      )
  }
  checkTlsSwitch(parameters)
  const listed = settings['require_auth']?.match(/[^!,]+/g) ?? METHODS
  const isNegated = settings['require_auth']?.startsWith('!') === true
  return {
    channelBinding: settings['channel_binding'] || 'disable',
    methods: METHODS.filter((method) => listed.includes(method) !== isNegated),
  }
}

/** Throws for a request for TLS that the driver would ignore, or fail on with an uncaught error. */
function checkTlsSwitch(parameters: Readonly<Record<string, string>>): void {
  if (parameters['sslmode']) return
  const misspelled = Object.keys(parameters).find((name) => /^ssl[-_]?mode$/i.test(name))
  const name = misspelled ?? (SSL.test(parameters['ssl'] ?? '') ? undefined : 'ssl')
  if (name !== undefined)
    throw new Error(
      `${name} in the URL cannot be honored; write sslmode=verify-full, or sslmode=disable`,
    )
  if (!SSL_MODE.test(process.env['PGSSLMODE'] ?? ''))
    throw new Error('PGSSLMODE cannot be honored; use verify-full, or disable to do without TLS')
}

/** Fails the login of `client` if the server breaks `rules`, before the driver sends a password or a query. */
export function enforceLoginRules(client: LoggingIn, rules: LoginRules): void {
  const { connection } = client
  client.enableChannelBinding = rules.channelBinding !== 'disable' && Boolean(client.ssl)
  if (rules.channelBinding !== 'require' && rules.methods.length === METHODS.length) return
  let asked: string | undefined

  function problemOf(name: string, mechanisms: readonly string[] = []): string | undefined {
    if (name === 'readyForQuery' && asked !== undefined)
      return asked === 'scram-sha-256' && client.saslSession !== null
        ? 'the server ended the SCRAM login without proving that it knows the password'
        : undefined
    const method = REQUESTS[name]
    if (method === undefined) return undefined
    asked = method
    if (!rules.methods.includes(method))
      return `the server's login method is ${method}, which require_auth does not allow; change pg_hba.conf or require_auth`
    if (rules.channelBinding !== 'require') return undefined
    if (!client.ssl) return 'channel_binding=require needs TLS; put sslmode=verify-full in the URL'
    return mechanisms.includes('SCRAM-SHA-256-PLUS')
      ? undefined
      : `the server's login method is ${method} without channel binding; have the server or pooler use scram-sha-256 over its own TLS, or remove channel_binding=require`
  }

  // The driver emits each message as `message`, and then under its own name.
  connection.on('message', function check({ name, mechanisms }: Message): void {
    const problem = problemOf(name, mechanisms)
    if (problem === undefined && name !== 'readyForQuery') return
    connection.off('message', check)
    if (problem === undefined) return
    // Messages that arrived in the same packet are still delivered.
    for (const event of Object.keys(REQUESTS)) connection.removeAllListeners(event)
    connection.stream.destroy()
    connection.emit('error', new Error(problem))
  })
}

interface Message {
  readonly name: string
  readonly mechanisms?: readonly string[]
}

const METHODS = ['none', 'password', 'md5', 'scram-sha-256', 'gss', 'sspi', 'oauth']
/** The login method that each of the server's messages begins. */
const REQUESTS: Readonly<Record<string, string>> = {
  authenticationCleartextPassword: 'password',
  authenticationMD5Password: 'md5',
  authenticationSASL: 'scram-sha-256',
  readyForQuery: 'none',
}
const METHOD = `(${METHODS.join('|')})`
const SSL = /^(|true|false|1|0|no-verify)$/
const SSL_MODE = /^(|disable|allow|prefer|require|verify-ca|verify-full|no-verify)$/
const NO_VALUE = /^$/
const NO_REVOCATION = 'the driver checks no revocation lists, so remove it'
const PARAMETERS: Readonly<
  Record<string, readonly [variable: string, honored: RegExp, advice: string]>
> = {
  channel_binding: [
    'PGCHANNELBINDING',
    /^(disable|prefer|require)$/,
    'use disable, prefer or require',
  ],
  require_auth: [
    'PGREQUIREAUTH',
    new RegExp(`^(!?)${METHOD}(,\\1${METHOD})*$`),
    `list some of ${METHODS.join(', ')}, either all with ! or all without`,
  ],
  gssencmode: [
    'PGGSSENCMODE',
    /^(disable|prefer)$/,
    'remove it, and encrypt with sslmode=verify-full',
  ],
  requiressl: ['PGREQUIRESSL', /^0$/, 'replace it with sslmode=verify-full'],
  requirepeer: ['PGREQUIREPEER', NO_VALUE, "remove it, and protect the socket's folder"],
  sslcertmode: ['PGSSLCERTMODE', /^allow$/, 'remove it; only sslcert sends a client certificate'],
  sslcrl: ['PGSSLCRL', NO_VALUE, NO_REVOCATION],
  sslcrldir: ['PGSSLCRLDIR', NO_VALUE, NO_REVOCATION],
  ssl_min_protocol_version: [
    'PGSSLMINPROTOCOLVERSION',
    /^TLSv1(\.[12])?$/i,
    'replace it with NODE_OPTIONS=--tls-min-v1.3',
  ],
  ssl_max_protocol_version: [
    'PGSSLMAXPROTOCOLVERSION',
    /^TLSv1\.3$/i,
    'replace it with NODE_OPTIONS=--tls-max-v1.2',
  ],
}
