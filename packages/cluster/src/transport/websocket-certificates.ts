import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import type { ConnectionOptions, SecureContextOptions, TLSSocket } from 'node:tls'
import type { TlsSettings } from '../security-settings.ts'

/** Returns the options for both ends: TLS 1.3 or later, trusting only `ca`. */
export function tlsOptions({ key, cert, ca }: TlsSettings): SecureContextOptions {
  return { key, cert, ca: withTrustAnchors(ca), minVersion: 'TLSv1.3' }
}

/**
 * Adds trust settings to each intermediate whose issuer is not in `ca`, because OpenSSL otherwise ends a chain only at
 * a root. The option `allowPartialTrustChain` is not enough, because TLS servers ignore it.
 */
function withTrustAnchors(ca: string): string | string[] {
  const anchors = orphanIntermediates(ca)
    // A TLS server does not check the expiry of an explicitly trusted intermediate.
    .filter(({ validTo }) => Date.parse(validTo) > Date.now())
    .map(({ raw }) =>
      Buffer.concat([raw, TRUST])
        .toString('base64')
        .replace(/.{1,64}/g, '$&\n'),
    )
    .map(
      (text) => `-----BEGIN TRUSTED CERTIFICATE-----\n${text}-----END TRUSTED CERTIFICATE-----\n`,
    )
  // The trusted copies go first, because OpenSSL keeps the first copy of a certificate.
  return anchors.length === 0 ? ca : [...anchors, ca]
}

function orphanIntermediates(ca: string): X509Certificate[] {
  const blocks =
    String(ca).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? []
  const all = blocks.flatMap((block) => {
    try {
      return new X509Certificate(block)
    } catch {
      return []
    }
  })
  return all.filter((each) => each.ca && !all.some((issuer) => each.checkIssued(issuer)))
}

/** Returns client options that require the server's certificate to name `host`. */
export function tlsClientOptions(host: string, tls: TlsSettings): ConnectionOptions {
  return {
    ...tlsOptions(tls),
    // Without this option, OpenSSL does not check the validity period of an intermediate that ends the chain.
    allowPartialTrustChain: orphanIntermediates(tls.ca).length > 0,
    rejectUnauthorized: true,
    checkServerIdentity: (_, { raw }) =>
      certifiesHost(new X509Certificate(raw), host)
        ? undefined
        : new Error(`the certificate of the other node is not for ${host}`),
  }
}

/**
 * Whether the certificate names `host` exactly. Wildcards are ignored, because they would let nodes impersonate each
 * other.
 */
export function certifiesHost(certificate: X509Certificate, host: string): boolean {
  // To OpenSSL a leading dot means any subdomain.
  if (host.startsWith('.')) return false
  const options = { subject: 'never', wildcards: false } as const
  if (certificate.checkHost(host, options) !== undefined) return true
  // checkIP throws for anything but an IP address.
  return isIP(host) !== 0 && certificate.checkIP(host) !== undefined
}

/** Returns a reason why peers would reject this node's certificate, if the certificate itself shows one. */
export function certificateProblem({ cert }: TlsSettings, host?: string): string | undefined {
  const { validFrom, validTo, keyUsage } = new X509Certificate(cert)
  const subject = "this node's certificate (tls.cert)"
  if (Date.parse(validTo) <= Date.now()) return `${subject} expired on ${validTo}; renew it`
  if (Date.parse(validFrom) > Date.now())
    return `${subject} is not valid before ${validFrom}; check the clock`
  if (host !== undefined && !certifiesHost(new X509Certificate(cert), host))
    return `${subject} does not name the advertised host ${host}; reissue it`
  if (keyUsage === undefined || USAGES.every((usage) => keyUsage.includes(usage))) return undefined
  return `${subject} needs both extended key usages, serverAuth and clientAuth; reissue it`
}

/**
 * Adds the likely cause to a dial failure, because a server that rejects a client certificate just closes the
 * connection.
 */
export function withTlsHint(reason: string, tls: TlsSettings): string {
  if (!/hang up|ECONNRESET|EPIPE|alert/.test(reason)) return reason
  const hint =
    "the other node may have rejected this node's certificate; see 'link refused' in its log"
  return `${reason}: ${certificateProblem(tls) ?? hint}`
}

/** Why a client failed the TLS handshake; undefined if it only disconnected, as a TCP health check does. */
export function tlsRefusalReason(
  error: Error,
  { authorizationError }: TLSSocket,
): string | undefined {
  if (authorizationError)
    return `the peer's certificate was rejected: ${String(authorizationError)}`
  const { code } = error as NodeJS.ErrnoException
  return code?.startsWith('ERR_SSL_') === true ? `TLS handshake failed: ${code}` : undefined
}

/** The object identifiers of serverAuth and clientAuth. */
const USAGES = ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2']
/** OpenSSL's trust settings for serverAuth and clientAuth, in DER. */
const TRUST = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex')
