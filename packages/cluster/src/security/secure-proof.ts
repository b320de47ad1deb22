import { createHash, createHmac, hkdfSync, timingSafeEqual } from 'node:crypto'

/** The side that gives a proof. A proof is valid only for its own role. */
type Role = 'acceptor' | 'dialler'

/** Hashes the handshake so far: the Hello, and the Challenge without its proof. */
export function transcriptOf(hello: Uint8Array, challenge: Uint8Array): Uint8Array {
  return createHash('sha256').update(hello).update(challenge).digest()
}

/** Concatenates one proof per secret. */
export function proofsOf(
  secrets: readonly Uint8Array[],
  role: Role,
  transcript: Uint8Array,
): Uint8Array {
  return Buffer.concat(secrets.map((secret) => proofOf(secret, role, transcript)))
}

/**
 * Finds the first of `secrets` that `proofs` proves, in constant time. Returns undefined if authentication fails, and
 * an undefined `secret` if there are neither secrets nor proofs.
 */
export function provenSecret(
  secrets: readonly Uint8Array[],
  role: Role,
  transcript: Uint8Array,
  proofs: Uint8Array,
): { readonly secret: Uint8Array | undefined } | undefined {
  if (secrets.length === 0) return proofs.length === 0 ? { secret: undefined } : undefined
  let proven: { readonly secret: Uint8Array } | undefined
  for (const secret of secrets) {
    const expected = proofOf(secret, role, transcript)
    for (let start = 0; start + PROOF_BYTES <= proofs.length; start += PROOF_BYTES) {
      const isEqual = timingSafeEqual(expected, proofs.subarray(start, start + PROOF_BYTES))
      if (isEqual) proven ??= { secret }
    }
  }
  return proven
}

/** Derives the key for the link's frame MACs (HKDF, RFC 5869). */
export function frameKeyOf(secret: Uint8Array, transcript: Uint8Array): Uint8Array {
  return new Uint8Array(hkdfSync('sha256', secret, transcript, 'troupe frames of dialler', 32))
}

function proofOf(secret: Uint8Array, role: Role, transcript: Uint8Array): Buffer {
  return createHmac('sha256', secret).update(role).update(transcript).digest()
}

const PROOF_BYTES = 32
/** Secrets that a node may have at a time: the current one and, while it is being changed, another. */
const SECRETS_MAX = 2
export const PROOFS_BYTES_MAX: number = SECRETS_MAX * PROOF_BYTES
