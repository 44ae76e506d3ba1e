/** Revoked and expiring node certificates, on a secure cluster of real processes that has a witness. */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import { dayMs } from '../../../src/drivers/tls/issue.ts'
import { initCertificates, issueNodeFiles } from '../../../src/main/certs/directory.ts'
import { securityMarkerName } from '../../../src/main/node/security-marker.ts'
import type { SecurityStatus } from '../../../src/sdk/api/access-types.ts'
import { TestCluster } from '../../support/cluster.ts'
import { until as within } from '../../support/processes.ts'

const until: typeof within = (what, condition) => within(what, condition, 30_000)

describe('node certificates in a running cluster', function () {
  this.timeout(180_000)
  let cluster: TestCluster

  before(async () => {
    cluster = await TestCluster.start({ meta: 3, storage: 2, witnesses: ['m3'], secure: true })
  })
  after(() => cluster.stop())

  const security = (): Promise<SecurityStatus> => cluster.json(['security', 'status'])
  const outputOf = (id: string): string => cluster.node(id).running?.output() ?? ''
  const untilLogged = (id: string, text: string) => until(`${id} logs "${text}"`, () => outputOf(id).includes(text))
  const untilHealthy = () => until('a healthy cluster', async () => (await cluster.status()).verdict === 'healthy')

  async function renew(id: string, days = 365): Promise<void> {
    // The validity of a certificate starts at a whole second.
    const revokedMs = Math.max(0, ...(await security()).revoked.map((one) => one.revokedMs))
    await until('the second after the revocation', () => Date.now() > revokedMs + 1000)
    const request = {
      role: cluster.node(id).kind,
      node: id,
      hosts: ['127.0.0.1'],
      // Each lasts a year, because the warning comes later for a shorter one.
      notBeforeMs: Date.now() + (days - 365) * dayMs,
      notAfterMs: Date.now() + days * dayMs,
    }
    await issueNodeFiles(cluster.certificates, request, { replace: true })
    cluster.node(id).running?.child.kill('SIGHUP')
  }

  it('records the mode by itself, and every node stores it, the witness too', async () => {
    for (const { id, directory } of cluster.nodes) {
      await until(`the marker of ${id}`, () => existsSync(join(directory, securityMarkerName)))
    }
    const { recorded, nodes } = await security()
    expect(recorded).to.equal(true)
    expect(nodes.map(({ node, mode }) => `${node} ${mode}`)).to.deep.equal(
      cluster.nodes.map(({ id }) => `${id} required`),
    )
    const refused = await cluster.run(['security', 'set', 'permissive'])
    expect(refused.stderr).to.include('the options of meta m1, m2, m3 ask for required')
  })

  it('reports the expiring certificates of a meta node and a storage node until they are renewed', async () => {
    const expiring = async () => (await cluster.status()).codes.find(({ code }) => code === 'CERT_EXPIRING')?.summary
    await renew('m3', 3.5)
    await renew('s1', 10)
    await until('both are reported', async () => /meta m3.* in 3 days.*storage s1/.test((await expiring()) ?? ''))
    expect((await cluster.status()).verdict).to.equal('healthy')
    for (const id of ['m3', 's1']) await renew(id)
    await until('the code clears', async () => (await expiring()) === undefined)
  })

  it('detaches a revoked storage node, and admits it with a new certificate without a restart', async () => {
    const leader = await cluster.leader()
    expect(await cluster.run(['cert', 'revoke', 'storage', 's2'])).to.include({ code: 0 })
    await untilLogged('s2', 'storage node s2 is revoked')
    await untilLogged(leader, 'node refused')
    expect((await security()).nodes.find(({ node }) => node === 's2')?.mode).to.equal(null)
    const audit = join(cluster.node(leader).directory, 'audit.log')
    await until('the audit entry', () => /"storage:s2".*"Attach".*"UNAUTHENTICATED"/.test(readFileSync(audit, 'utf8')))
    await renew('s2')
    await until('s2 attaches', async () => (await security()).nodes.every(({ mode }) => mode === 'required'))
    await untilHealthy()
  })

  it('cuts a revoked meta node off from the leader and from the witness', async () => {
    const follower = (await cluster.leader()) === 'm1' ? 'm2' : 'm1'
    expect(await cluster.run(['cert', 'revoke', 'meta', follower])).to.include({ code: 0 })
    await untilLogged(follower, `meta node ${follower} is revoked`)
    await untilLogged('m3', `meta node ${follower} is revoked`)
    await until('it is down', async () => (await cluster.status()).codes.some(({ code }) => code === 'META_DOWN'))
    await renew(follower)
    await untilHealthy()
  })

  it('keeps a revocation on a witness that restarts without a leader', async () => {
    const leader = await cluster.leader()
    const follower = leader === 'm1' ? 'm2' : 'm1'
    const stored = (): string => readFileSync(join(cluster.node('m3').directory, 'witness-revoked'), 'hex')
    const before = stored()
    expect(await cluster.run(['cert', 'revoke', 'meta', follower])).to.include({ code: 0 })
    await until('the witness has stored it', () => stored() !== before)
    for (const id of [leader, 'm3']) await cluster.kill(id)
    cluster.startNode('m3')
    await untilLogged('m3', `meta node ${follower} is revoked`)
    cluster.startNode(leader)
    await until('a leader answers', security)
    await renew(follower)
    await untilHealthy()
  })

  it('lets doctor name a foreign CA', async () => {
    const other = join(cluster.directory, 'other')
    await initCertificates(other)
    const { code, stdout } = await cluster.run(['doctor', '--ca', join(other, 'ca.pem')])
    expect(code).to.equal(7)
    expect(stdout).to.match(/ACCESS_REFUSED: .*certificate/)
  })

  it('revokes the certificate of a leader that is removed', async () => {
    await cluster.ok(['meta', 'remove', 'm3', '--yes'])
    const leader = await cluster.leader()
    await cluster.ok(['meta', 'remove', leader, '--yes'])
    expect((await security()).revoked.map(({ node }) => node)).to.include.members(['m3', leader])
    await untilLogged(leader, 'it was removed from its cluster')
  })
})
