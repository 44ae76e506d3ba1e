/** When the status reports a certificate, and which certificates of clients the leader remembers. */

import { expect } from 'chai'
import { ClientCertificates } from '../../../src/meta/security/client-certificates.ts'
import {
  certificateCodes,
  type Holder,
  missingCertificateCodes,
  otherClients,
} from '../../../src/meta/security/expiring.ts'
import { overviewOf, securityNotices } from '../../../src/meta/security/overview.ts'
import type { CertificateUse, CertificateValidity } from '../../../src/model/access/certificate-expiry.ts'
import type { NodeIdentity } from '../../../src/model/access/security.ts'

const nowMs = 1_800_000_000_000
const dayMs = 86_400_000
const clusterIn = (mode: string) => overviewOf({ mode, recorded: mode === 'required', nowMs }, [], [])

function validity(lifeDays: number, leftDays: number, use: CertificateUse = 'cluster'): CertificateValidity {
  return { use, notBeforeMs: nowMs + (leftDays - lifeDays) * dayMs, notAfterMs: nowMs + leftDays * dayMs }
}

const findingOf = (...certificates: CertificateValidity[]) =>
  certificateCodes(clusterIn('off'), [{ name: 'gateway g1', certificates }])[0]

describe('an installed certificate', () => {
  const server = (name: string, ...uses: CertificateUse[]): Holder => ({
    name,
    certificates: uses.map((use) => validity(90, 60, use)),
  })

  it('is reported as missing only where a gateway serves HTTPS, and only if another has one', () => {
    const others = [server('beta', 'https'), server('silent'), server('plain', 'cluster')]
    expect(missingCertificateCodes(others)).to.deep.equal([])
    const [finding] = missingCertificateCodes([server('alpha', 'https', 'installed'), ...others])
    expect(finding?.summary).to.include('missing on beta:')
  })
})

describe('an expiring certificate', () => {
  for (const [lifeDays, leftDays, severity] of [
    [365, 31, undefined],
    [365, 29, 'warning'],
    [365, 0.9, 'critical'],
    [40, 11, undefined],
    [40, 9, 'warning'],
    [1, 0.4, undefined],
    [1, 0.2, 'warning'],
    [1, 0.05, 'critical'],
  ] as const) {
    it(`with ${leftDays} of ${lifeDays} days left gives ${severity ?? 'no finding'}`, () => {
      expect(findingOf(validity(lifeDays, leftDays))?.severity).to.equal(severity)
    })
  }

  it('is named by its use, and a short certificate that is fresh does not hide its CA', () => {
    expect(findingOf(validity(365, 200), validity(90, -1, 'https'))?.summary).to.include(
      'the HTTPS certificate of gateway g1 has expired',
    )
    const finding = findingOf(validity(1, 0.5), validity(3650, 20, 'ca'))
    expect(finding?.severity).to.equal('warning')
    expect(finding?.summary).to.include('the CA of gateway g1 expires in 20 days')
  })
})

describe('the certificates of clients', () => {
  const identityOf = (lifeDays: number, leftDays: number): NodeIdentity => ({
    cluster: 'test',
    role: 'gateway',
    node: 'r1',
    ...validity(lifeDays, leftDays),
  })

  it('count as renewed although an older connection still calls', () => {
    const table = new ClientCertificates()
    const [old, renewed] = [identityOf(365, 3), identityOf(365, 365)]
    for (const identity of [old, renewed, old]) table.seen(identity, '10.0.0.1', nowMs)
    expect(table.list(nowMs).map(({ identity }) => identity)).to.deep.equal([renewed])
  })

  it('are forgotten when the client leaves, but stay for an hour when the expiry cuts it off', () => {
    const table = new ClientCertificates()
    table.seen(identityOf(365, 3), '10.0.0.1', nowMs)
    expect([60_000, 100_000].map((laterMs) => table.list(nowMs + laterMs).length)).to.deep.equal([1, 0])
    table.seen(identityOf(365, 0), '10.0.0.1', nowMs - 20_000)
    expect([3_500_000, 3_700_000].map((laterMs) => table.list(nowMs + laterMs).length)).to.deep.equal([1, 0])
  })

  it('are not listed again if a gateway has reported them', () => {
    const clients = [{ identity: identityOf(365, 3), host: '10.0.0.1', seenMs: nowMs }]
    const gateway: Holder = { name: 'gateway g1', certificates: [validity(365, 3)] }
    expect(otherClients(clients, [gateway])).to.deep.equal([])
    expect(otherClients(clients, [])[0]?.name).to.equal('replicator or gateway r1 at 10.0.0.1')
  })
})

describe('a gateway with plain HTTP', () => {
  it('gives a notice only in a secure cluster', () => {
    expect(securityNotices(clusterIn('off'), ['g1'])).to.deep.equal([])
    expect(securityNotices(clusterIn('required'), ['g1'])[0]).to.include({ code: 'GATEWAY_PLAIN_HTTP' })
  })
})
