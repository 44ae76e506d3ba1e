/** The health codes that follow from the security settings of the nodes. */

import { expect } from 'chai'
import { certificateCodes } from '../../../src/meta/security/expiring.ts'
import { type MetaReport, overviewOf, securityNotices } from '../../../src/meta/security/overview.ts'
import { isBeyondLoopback } from '../../../src/model/address.ts'

const nowMs = 1_800_000_000_000
const dayMs = 86_400_000

/** A cluster of the meta nodes m1, m2 and so on, of which m1 leads. */
function clusterOf(mode: string, reports: readonly Partial<MetaReport>[], isExposed = true) {
  const usual = { mode, configured: mode, certificateExpiresMs: 0, anonymous: [], aheadMs: 0 }
  const members = reports.map((report, at) => ({ id: `m${at + 1}`, isExposed, report: { ...usual, ...report } }))
  return overviewOf({ mode, recorded: mode === 'required', nowMs }, members, [])
}

describe('security findings', () => {
  it('name the open nodes only if other machines can reach them', () => {
    expect(securityNotices(clusterOf('off', [{}, {}], false))).to.deep.equal([])
    const [notice] = securityNotices(clusterOf('off', [{}, { mode: 'permissive' }, {}]))
    expect(notice).to.include({ code: 'INSECURE', severity: 'notice' })
    expect(notice?.summary).to.include('off on meta m1, meta m3:')
    expect(['127.0.0.1:1', 'localhost:1', '[::1]:1'].filter(isBeyondLoopback)).to.deep.equal([])
    expect(['0.0.0.0:1', '[::]:1', '10.0.0.1:1', '127.example:1'].every(isBeyondLoopback)).to.equal(true)
  })

  it('list the recent anonymous callers of every meta node, by the clock of the leader', () => {
    const called = (host: string, agoMs: number) => ({ host, calls: 2, lastMs: nowMs - agoMs })
    const cluster = clusterOf('permissive', [
      { anonymous: [called('10.0.0.1', 59_000), called('10.0.0.2', 61_000)] },
      { anonymous: [called('10.0.0.1', 90_000), called('10.0.0.3', 70_000)], aheadMs: -20_000 },
    ])
    expect(cluster.anonymous.find(({ host }) => host === '10.0.0.1')?.calls).to.equal(4)
    const notices = securityNotices(cluster)
    expect(notices.map(({ code }) => code)).to.deep.equal(['SECURITY_PERMISSIVE'])
    expect(notices[0]?.summary).to.match(/came from 10.0.0.3, 10.0.0.1$/)
  })

  it('name a node whose clock is wrong (security rule 10)', () => {
    expect(securityNotices(clusterOf('required', [{}, { aheadMs: 2000 }, { aheadMs: -600_000 }]))).to.deep.equal([
      { code: 'CLOCK_SKEW', severity: 'notice', summary: 'the clock of meta m3 is 600 s behind the leader' },
    ])
  })

  it('warn 14 days before the certificate of an older node expires, and become critical on the last day', () => {
    const codesWith = (...leftMs: number[]) =>
      certificateCodes(
        clusterOf(
          'required',
          leftMs.map((left) => ({ certificateExpiresMs: nowMs + left })),
        ),
      )
    expect(codesWith(15 * dayMs)).to.deep.equal([])
    expect(certificateCodes(clusterOf('off', [{}]))).to.deep.equal([])
    const [warning] = codesWith(15 * dayMs, 13 * dayMs, 3 * dayMs)
    expect(warning).to.include({ code: 'CERT_EXPIRING', severity: 'warning' })
    expect(warning?.summary).to.include('meta m3, or its CA, expires in 3 days, and those of meta m2 follow')
    expect(codesWith(dayMs / 2)[0]).to.include({ severity: 'critical' })
    expect(codesWith(-1)[0]?.summary).to.include('has expired')
  })
})
