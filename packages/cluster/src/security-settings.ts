import { createPrivateKey, X509Certificate } from 'node:crypto'
import { clusterError } from './errors.ts'

/** How the links of a node are protected. */
export interface SecuritySettings {
  /**
   * The secret shared by all nodes, at least 16 characters, such as from `openssl rand -hex 32`. Load it from a file or
   * the environment, never from code. To rotate it in a running cluster, pass two: the current secret, and another that
   * this node also accepts. Default: none.
   */
  readonly secret: string | readonly [current: string, other: string] | undefined
  /** Enables mutual TLS. Must be set on all nodes or none. Default: none. */
  readonly tls: TlsSettings | undefined
  /** Accept links beyond loopback without a secret and without TLS. Warns at every start. */
  readonly insecure: boolean
}

/**
 * PEM-encoded credentials for mutual TLS 1.3. The certificate identifies the node: its advertised host must be among
 * the subject alternative names, as a DNS name or an IP address.
 */
export interface TlsSettings {
  /** This node's private key, without a passphrase. Load it from a file, never from code. */
  readonly key: string
  /** This node's certificate, followed by any intermediates up to `ca`. */
  readonly cert: string
  /** The root or intermediate authority that signs the nodes' certificates. It must sign no others. */
  readonly ca: string
}

/** The secrets as bytes, the current one first. */
export function secretsOf({ secret }: Pick<SecuritySettings, 'secret'>): readonly Uint8Array[] {
  return secretTexts(secret).map((text) => new TextEncoder().encode(text))
}

/** Validates the security settings. Throws WEAK_SECRET or INVALID_SETTING, without revealing a secret. */
export function checkSecurity({ secret, tls }: SecuritySettings): void {
  const texts = secretTexts(secret)
  if (Array.isArray(secret) && texts.length !== 2) {
    throw clusterError('INVALID_SETTING', 'secret must be a string, or two strings during rotation')
  }
  for (const text of texts) {
    if (typeof text === 'string' && text.length >= SECRET_LENGTH_MIN) continue
    throw clusterError(
      'WEAK_SECRET',
      `the cluster secret must have at least ${SECRET_LENGTH_MIN} characters; \`openssl rand -hex 32\` makes a good one`,
    )
  }
  if (tls !== undefined) checkTls(tls)
}

function checkTls({ key, cert, ca }: TlsSettings): void {
  const certificate = parseTlsSetting('cert', () => new X509Certificate(cert))
  parseTlsSetting('ca', () => new X509Certificate(ca))
  const privateKey = parseTlsSetting('key', () => createPrivateKey(key))
  if (!certificate.checkPrivateKey(privateKey)) {
    throw clusterError('INVALID_SETTING', 'tls.key is not the key of the certificate in tls.cert')
  }
  if (certificate.subjectAltName === undefined) {
    throw clusterError(
      'INVALID_SETTING',
      'the certificate in tls.cert has no subject alternative name: no node could claim an address with it',
    )
  }
}

/** Parses a TLS setting. The error names the setting, but never its content. */
function parseTlsSetting<T>(name: string, parse: () => T): T {
  try {
    return parse()
  } catch {
    throw clusterError('INVALID_SETTING', `tls.${name} must be a PEM-encoded string`)
  }
}

/** Copies the settings with the secret and private key masked. */
export function withoutSecrets<T extends SecuritySettings>(settings: T): T {
  const { secret, tls } = settings
  return {
    ...settings,
    ...(secret === undefined ? {} : { secret: HIDDEN }),
    ...(tls === undefined ? {} : { tls: { ...tls, key: HIDDEN } }),
  }
}

function secretTexts(secret: SecuritySettings['secret']): readonly string[] {
  if (secret === undefined) return []
  return typeof secret === 'string' ? [secret] : secret
}

const HIDDEN = '(hidden)'
const SECRET_LENGTH_MIN = 16
