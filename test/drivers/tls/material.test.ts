/** Loading certificates: each faulty set is refused with its reason, and those of another CA are accepted. */

import { execFileSync } from 'node:child_process'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { hostsOf } from '../../../src/drivers/tls/identity.ts'
import { createAuthority, dayMs, issueCertificate } from '../../../src/drivers/tls/issue.ts'
import { loadMaterial, type MaterialSources } from '../../../src/drivers/tls/material.ts'
import { pemBytesMax } from '../../../src/drivers/tls/pem.ts'
import { expired, type TestAuthority, testAuthority } from '../../support/certificates.ts'
import { failureOf } from '../../support/outcomes.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const asM1 = { node: { role: 'meta', node: 'm1' } } as const

/** The code and the message of the refusal. */
async function refusal(sources: MaterialSources): Promise<string> {
  const { code, message } = await failureOf(loadMaterial(sources, asM1))
  expect(message).not.match(/\n|[\w+/]{60}/)
  return `${code} ${message}`
}

describe('certificate files', () => {
  const path = temporaryDirectory()
  let authority: TestAuthority
  let good: { ca: string; cert: string; key: string }
  before(async () => {
    authority = await testAuthority()
    good = await authority.issue('meta', 'm1')
  })

  it('load alike from texts, and from files with comments, Windows line ends and the key beside the certificate', async () => {
    const material = await loadMaterial(good, asM1)
    expect(material.own?.identity).include({ cluster: 'test', role: 'meta', node: 'm1' })
    writeFileSync(path('ca'), `\ufeff# The test CA\n${good.ca}`.replaceAll('\n', '\r\n'))
    writeFileSync(path('both'), good.key + good.cert)
    expect(await loadMaterial({ ca: path('ca'), cert: path('both'), key: path('both') }, asM1)).deep.equal(material)
  })

  it('are refused if they are missing, oversized or malformed, without repeating their content', async () => {
    writeFileSync(path('large'), good.ca.padEnd(pemBytesMax + 1))
    writeFileSync(path('der'), new X509Certificate(good.cert).raw)
    execFileSync('mkfifo', [path('fifo')])
    const encrypted = { type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'secret' } as const
    const cases: [MaterialSources, RegExp][] = [
      [{ ca: path('none') }, /the CA ".*none" does not exist/],
      [{ ca: path('large') }, /larger than the limit of 1 MiB/],
      [{ ca: good.ca.padEnd(pemBytesMax + 1) }, /larger than the limit/],
      [{ ca: path() }, /not a regular file/],
      [{ ca: path('fifo') }, /not a regular file/],
      [{ ca: good.ca + good.ca.slice(0, 200) }, /no END line/],
      [{ cert: path('der') }, /holds no PEM certificate/],
      [{ cert: good.key }, /holds no PEM certificate/],
      [{ cert: good.cert.replace(/\n.{64}\n/, '\n') }, /certificate number 1 in it cannot be decoded/],
      [{ key: good.cert }, /holds no PEM private key/],
      [{ key: good.key.replace(/-----.*-----|\n/g, '') }, /given as text holds no PEM private key/],
      [{ key: good.key.slice(0, 100) }, /private key cannot be decoded/],
      [{ key: createPrivateKey(good.key).export(encrypted).toString() }, /encrypted with a passphrase/],
      [{ key: undefined }, /give both or neither/],
      [{ key: (await authority.issue('meta', 'm1')).key }, /does not match the certificate/],
    ]
    for (const [change, reason] of cases) {
      expect(await refusal({ ...good, ...change }))
        .match(reason)
        .and.match(/^USAGE/)
    }
  })

  it('are refused for another node, role or CA', async () => {
    expect(await refusal(await authority.issue('meta', 'm2'))).include('is for meta node m2, but this is meta node m1')
    expect(await refusal(await authority.issue('storage', 'm1'))).include('is for storage node m1')
    const { ca } = await testAuthority()
    expect(await refusal({ ...good, ca })).match(/^UNAUTHENTICATED .* is not signed by a root CA .*Holdfast CA/)
    expect((await loadMaterial({ ...good, ca: ca + good.ca }, asM1)).ca).equal(ca + good.ca)
  })

  it('name the date and the clock when they are expired or not yet valid (security rule 10)', async () => {
    const time = String.raw`\d{4}-\d\d-\d\dT[\d:]+Z`
    const dated = (code: string, state: string): RegExp =>
      new RegExp(`^${code} .*${state} ${time}, and this machine's clock shows ${time}: .*clock skew`)
    expect(await refusal(await authority.issue('meta', 'm1', expired()))).match(dated('UNAUTHENTICATED', 'expired at'))
    const early = await authority.issue('meta', 'm1', { notBeforeMs: Date.now() + dayMs })
    expect(await refusal(early)).match(dated('UNAUTHENTICATED', 'not valid before'))
    const old = await createAuthority('test', { notBeforeMs: Date.now() - 2 * dayMs, notAfterMs: Date.now() - dayMs })
    expect(await refusal({ ca: old.cert })).match(dated('TLS_FAILED', 'expired at'))
    await loadMaterial({ ...good, ca: old.cert + good.ca }, asM1)
  })

  it('are issued for the given hosts, from now on, and for no longer than the CA', async () => {
    const ca = await createAuthority('test', { notAfterMs: Date.now() + dayMs })
    const beforeMs = Date.now()
    const hosts = ['M1.example.com', '*.example.org', 'bücher.example', '10.0.0.1', '[::1]']
    const { cert } = await issueCertificate(ca, { role: 'meta', node: 'm1', hosts })
    const issued = new X509Certificate(cert)
    const names = 'm1.example.com *.example.org xn--bcher-kva.example 10.0.0.1 0:0:0:0:0:0:0:1'
    expect(hostsOf(issued).join(' ')).equal(names)
    expect(Date.parse(issued.validFrom)).above(beforeMs - 1000)
    expect(issued.validTo).equal(new X509Certificate(ca.cert).validTo)
    for (const host of ['m1:7400', '', 'a b', 'a,URI:spiffe://test/meta/m2', 'a/b', '10.1']) {
      const { message } = await failureOf(issueCertificate(ca, { role: 'meta', node: 'm1', hosts: [host] }))
      expect(message, host).include('is not a host name')
    }
  })

  describe('from openssl', () => {
    const ec = ['ec', '-pkeyopt', 'ec_paramgen_curve:P-384']
    const caExtensions = ['basicConstraints=critical,CA:TRUE', 'keyUsage=critical,keyCertSign']
    const identity = 'subjectAltName=URI:spiffe://corp.example/meta/m1,DNS:localhost'
    const usages = 'extendedKeyUsage=serverAuth,clientAuth'

    function make(name: string, issuer: string | undefined, extensions: string[], key = ec, days = 2): string {
      const signer = issuer === undefined ? [] : ['-CA', `${issuer}.pem`, '-CAkey', `${issuer}.key`]
      const files = ['-keyout', `${name}.key`, '-out', `${name}.pem`, '-config', '/dev/null']
      const request = ['req', '-x509', '-nodes', '-days', String(days), '-subj', `/CN=${name}`, '-newkey', ...key]
      const args = [...request, ...files, ...signer, ...extensions.flatMap((one) => ['-addext', one])]
      execFileSync('openssl', args, { cwd: path(), stdio: 'pipe' })
      return readFileSync(path(`${name}.pem`), 'utf8')
    }

    for (const key of [ec, ['rsa:2048']]) {
      it(`load with an intermediate CA and ${key[0]} keys`, async () => {
        const ca = make('root', undefined, caExtensions, key)
        const middle = make('middle', 'root', caExtensions, key, 1)
        const leaf = make('leaf', 'middle', [identity, usages], key)
        const sources = { ca, cert: leaf + middle, key: path('leaf.key') }
        const { own, expiresMs } = await loadMaterial(sources, asM1)
        expect(own?.identity.cluster).equal('corp.example')
        expect(expiresMs).equal(Date.parse(new X509Certificate(middle).validTo))
        await loadMaterial({ ...sources, ca: middle + ca, cert: leaf }, asM1)
        expect(await refusal({ ...sources, cert: leaf })).include('append any intermediate CA')
        expect(await refusal({ ...sources, ca: middle })).include('"CN=root": add that root CA')
        const late = await failureOf(loadMaterial(sources, { nowMs: Date.now() + 1.5 * dayMs }))
        expect(late.message).match(/^the CA "CN=middle" of .* expired at/)
      })
    }

    it('are refused without the URI SAN or the key usages', async () => {
      const ca = make('root', undefined, caExtensions)
      const cases: [string[], string][] = [
        [['subjectAltName=DNS:m1'], 'has no URI SAN: it needs exactly one of the form spiffe://CLUSTER/meta/m1'],
        [['subjectAltName=URI:spiffe://corp/ns/default/sa/m1'], 'has the URI SAN "spiffe://corp/ns/default/sa/m1"'],
        [[`${identity},URI:spiffe://corp.example/meta/m2`], 'needs exactly one'],
        [['subjectAltName=@names\n[names]\nDNS=a, URI:spiffe://corp/meta/m1'], 'has no URI SAN'],
        [[identity, 'extendedKeyUsage=serverAuth'], 'lacks the extended key usage clientAuth'],
        [[identity, 'extendedKeyUsage=clientAuth'], 'lacks the extended key usage serverAuth'],
        [[identity, usages, 'keyUsage=keyEncipherment'], 'needs the key usage digitalSignature'],
      ]
      for (const [extensions, reason] of cases) {
        const cert = make('leaf', 'root', extensions)
        expect(await refusal({ ca, cert, key: path('leaf.key') })).include(reason)
      }
    })
  })
})
