import { webSocketNetwork } from '@troupe/cluster/spi'
import { describe, expect, it, onTestFinished } from 'vitest'
import {
  type Authority,
  certificateAuthority,
  type Certified,
} from '../support/test-certificates.ts'

const root = certificateAuthority('root')
const own = root.delegate('cluster')

/** The settings of a node that trusts `ca`, and presents its whole chain up to the root. */
function nodeOf(issuer: Authority, ca = own.certificate): Certified {
  const { key, cert } = issuer.issue(['127.0.0.1'])
  return { key, cert: cert + issuer.certificate + (issuer === root ? '' : root.certificate), ca }
}

/** `linked`, or the reason of the side that has refused the other. */
async function outcomeOf(listener: Certified, dialer: Certified, reloaded?: Certified) {
  let end!: (outcome: string) => void
  const outcome = new Promise<string>((resolve) => (end = resolve))
  const network = webSocketNetwork(listener, undefined, (_, reason) => end(reason))
  const server = await network.listen('127.0.0.1', 0, () => {})
  onTestFinished(() => server.close())
  if (reloaded) network.reloadTls(reloaded)
  webSocketNetwork(dialer).connect('127.0.0.1', server.port, {
    onOpen: () => end('linked'),
    onFrame() {},
    onDrain() {},
    onClose: end,
  })
  return await outcome
}

describe('TLS with an intermediate CA in tls.ca', () => {
  it.each([
    ['only their own certificates', () => own.issue(['127.0.0.1'])],
    ['their whole certificate chains', () => nodeOf(own)],
  ])('links two nodes that present %s', async (_, node) => {
    expect(await outcomeOf(node(), node())).toBe('linked')
  })

  it("accepts a peer after reloadTls adds the peer's intermediate CA to tls.ca", async () => {
    const old = certificateAuthority('old')
    const both = nodeOf(own, (old.certificate + own.certificate).replaceAll('\n', '\r\n'))
    expect(await outcomeOf(old.issue(['127.0.0.1']), both, both)).toBe('linked')
  })

  describe.each([
    ['the root CA', root],
    ['a sibling CA', root.delegate('billing')],
    ['a sibling CA with the same name', root.delegate('cluster')],
  ])('a peer certificate that is signed by a CA other than the intermediate (%s)', (_, issuer) => {
    it('is rejected by the listening node', async () => {
      expect(await outcomeOf(nodeOf(own), nodeOf(issuer))).toMatch(/certificate was rejected/)
    })

    it('is rejected by the connecting node', async () => {
      expect(await outcomeOf(nodeOf(issuer), nodeOf(own))).toMatch(/self.signed|signature/)
    })
  })

  it('fails to link two nodes if the intermediate CA has expired', async () => {
    const expired = root.delegate('expired', { from: 2_001, to: 2_002 }).issue(['127.0.0.1'])
    expect(await outcomeOf(expired, expired)).toMatch(/expired/)
  })

  it('rejects a connecting peer whose CA has expired, even if tls.ca also holds a valid CA', async () => {
    const expired = root.delegate('expired', { from: 2_001, to: 2_002 })
    const ca = own.certificate + expired.certificate
    expect(await outcomeOf(nodeOf(own, ca), nodeOf(expired, ca))).toMatch(/was rejected/)
  })

  it("fails to link two nodes if the connecting node's tls.ca also holds the expired root CA", async () => {
    const validity = { from: 2_001, to: 2_002 }
    const old = certificateAuthority('old', { validity })
    const { key, cert, ca } = old.delegate('cluster').issue(['127.0.0.1'])
    const dialer = { key, cert, ca: ca + old.certificate }
    expect(await outcomeOf({ key, cert, ca }, dialer)).toMatch(/expired/)
  })

  it('accepts a certificate from a sibling intermediate CA if tls.ca also holds the shared root CA', async () => {
    const ca = own.certificate + root.certificate
    expect(await outcomeOf(nodeOf(own, ca), nodeOf(root.delegate('billing'), ca))).toBe('linked')
  })
})
