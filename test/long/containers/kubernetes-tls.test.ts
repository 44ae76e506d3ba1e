/** The chart's pods as real processes, with certificates from Secrets and from a stand-in for cert-manager. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'chai'
import type { NodeRole } from '../../../src/model/access/security.ts'
import { type TestAuthority, testAuthority } from '../../support/certificates.ts'
import { type Manifest, ofKind, render } from '../../support/kubernetes/chart.ts'
import { Kubelet, podRequirements } from '../../support/kubernetes/kubelet.ts'
import { issueCertificates } from '../../support/kubernetes/manual.ts'
import { Release } from '../../support/kubernetes/release.ts'
import { requires } from '../../support/requires.ts'

/** Fills the Secret of each Certificate with what that object asks for. */
async function issueAll(kubelet: Kubelet, objects: readonly Manifest[], authority: TestAuthority): Promise<void> {
  for (const { spec } of ofKind(objects, 'Certificate')) {
    const [, role, node = ''] = /^spiffe:\/\/holdfast\.store\/(\w+)\/(.+)$/.exec(spec.uris.join()) ?? []
    const { ca, cert, key } = await authority.issue(role as NodeRole, node, { hosts: spec.dnsNames })
    kubelet.setSecret(spec.secretName, { 'ca.crt': ca, 'tls.crt': cert, 'tls.key': key })
  }
}

function pods(): void {
  let kubelet: Kubelet
  afterEach(() => kubelet.close())

  it('serve with the certificates that the manual issues', async () => {
    const roles = ['meta', 'storage', 'gateway']
    const secrets = roles.map((role) => `tls.secrets.${role}=${role}`)
    const small = ['meta.replicas=1', 'gateway.replicas=1', 'zones.source=none', 'listenHost=[::]']
    kubelet = await Kubelet.create(render('tls.source=secret', ...secrets, ...small))
    await issueCertificates(kubelet.directory)
    for (const role of roles) {
      const folder = join(kubelet.directory, role)
      const files = readdirSync(folder).map((name) => [name, readFileSync(join(folder, name), 'utf8')] as const)
      kubelet.setSecret(role, Object.fromEntries(files))
    }
    await kubelet.startAll()
    await kubelet.ready()
    const release = new Release(kubelet, join(kubelet.directory, 'gateway/ca.pem'))
    await release.setUp()
    await release.putAndGet()
    const anonymous = await kubelet.pod('holdfast-storage-0').exec('holdfast', 'ls').catch(String)
    expect(anonymous).to.contain('exited with 7')
  })

  it('serve with certificates from cert-manager, after late names, a renewal and new addresses', async () => {
    const tls = ['tls.source=cert-manager', 'tls.certManager.issuerRef.name=ca']
    const clients = ['gateway.replicas=1', 'gateway.options.write=all', 'replicator.replicas=1']
    const objects = render(...tls, ...clients, 'zones.source=pod')
    kubelet = await Kubelet.create(objects)
    const authority = await testAuthority('holdfast.store')
    await issueAll(kubelet, objects, authority)
    kubelet.freezeDns()
    await kubelet.startAll()
    await kubelet.until('started pods', () => kubelet.pods.every(({ isStarted }) => isStarted))
    kubelet.updateDns()
    await kubelet.ready()
    const caFile = join(kubelet.directory, 'ca.pem')
    writeFileSync(caFile, authority.ca)
    const release = new Release(kubelet, caFile)
    await release.setUp()
    await release.putAndGet()

    await issueAll(kubelet, objects, authority)
    await kubelet.until('reloaded certificates', () => kubelet.pods.every(({ log }) => log.includes('reloaded')))

    const { meta } = await release.status()
    const leader = meta.find(({ role }) => role === 'leader')?.id ?? ''
    for (const name of [leader, 'holdfast-storage-1']) {
      expect(await kubelet.delete(name)).to.equal(0)
      await kubelet.start(name)
    }
    await kubelet.ready()
    await release.putAndGet()
    await kubelet.until('a healthy cluster', async () => (await release.status()).codes.length === 0)
  })
}

requires(...podRequirements()).describe('the pods of the Helm chart with TLS', pods)
