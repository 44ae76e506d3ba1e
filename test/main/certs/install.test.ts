/** `holdfast cert install`, and which certificate a web server then shows. */

import { execFileSync, spawnSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { chownSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { connect, type ConnectionOptions } from 'node:tls'
import { expect } from 'chai'
import { serverSearchVariable } from '../../../src/config/environment.ts'
import { listenRawWeb, listenWeb, type WebCertificate } from '../../../src/drivers/http/http-web.ts'
import { watchSniCertificate } from '../../../src/drivers/tls/web-certificate.ts'
import { addCertCommands } from '../../../src/main/certs/cert-commands.ts'
import { securityFiles } from '../../../src/main/local/security-files.ts'
import { openSavedState } from '../../../src/main/server/state-files.ts'
import { expired, testAuthority, type TestRequest } from '../../support/certificates.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'
import { codeOf } from '../../support/outcomes.ts'
import { cliPath, until } from '../../support/processes.ts'
import { requires } from '../../support/requires.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const name = 's3.example.com'
const serialOf = ({ cert }: Pick<WebCertificate, 'cert'>): string => new X509Certificate(cert).serialNumber
const issue = async (request?: TestRequest): Promise<WebCertificate> =>
  (await testAuthority()).issue('gateway', 'g1', { hosts: [name], ...request })

async function shownAt(port: number, options: ConnectionOptions = { servername: name }): Promise<string | undefined> {
  const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...options })
  try {
    await once(socket, 'secureConnect')
    return socket.getPeerX509Certificate()?.serialNumber
  } finally {
    socket.destroy()
  }
}

describe('holdfast cert install', () => {
  const path = temporaryDirectory()
  const file = (): string => securityFiles(path()).installedCertificate
  const opened: { close(): unknown }[] = []
  beforeEach(async () => (await openSavedState(path())).update({ options: {} }))
  afterEach(() => Promise.all(opened.splice(0).map(async (one) => one.close())))

  function cert(args: readonly string[], input = ''): Promise<Said> {
    const surroundings = { connect: () => Promise.reject(new Error('no cluster')), stdin: Readable.from([input]) }
    return runHoldfast(['cert', ...args, '--dir', path()], surroundings, addCertCommands)
  }
  const install = (pair: WebCertificate): Promise<Said> => cert(['install', '-'], pair.cert + pair.key)

  async function serve(): Promise<{ own: string; page: number; s3: number; warnings: string[] }> {
    const own = await issue()
    const warnings: string[] = []
    const named = await watchSniCertificate(file(), (text) => warnings.push(text), 10)
    const options = { certificate: () => own, contextFor: named.contextFor }
    const answer = async () => ({ status: 200, headers: {}, body: '' })
    const use = { purpose: 'S3', connectionsMax: 8, malformed: { type: '', text: '' } }
    const page = await listenWeb('127.0.0.1', 0, answer, options)
    const s3 = await listenRawWeb('127.0.0.1', 0, answer, { ...options, ...use })
    opened.push(named, page, s3)
    return { own: serialOf(own), page: page.port, s3: s3.port, warnings }
  }

  it('is served for its own names only, is renewed, and is removed, all without a restart', async () => {
    const { own, s3, warnings } = await serve()
    for (const pair of [await issue(), await issue({ hosts: ['*.example.com'] })]) {
      expect(await install(pair)).to.include({ code: 0, err: '' })
      await until('it is served', async () => (await shownAt(s3)) === serialOf(pair))
    }
    expect(statSync(file()).mode & 0o777).to.equal(0o600)
    for (const servername of ['', 'localhost', '.example.com']) expect(await shownAt(s3, { servername })).to.equal(own)
    expect((await cert(['uninstall'])).code).to.equal(0)
    await until('it is gone', async () => (await shownAt(s3)) === own)
    expect(warnings).to.deep.equal([])
  })

  it('keeps the installed pair when the new one is faulty', async () => {
    const [good, other] = [await issue(), await issue()]
    await install(good)
    const before = readFileSync(file(), 'utf8')
    for (const [pair, message] of [
      [{ ...other, key: good.key }, 'does not belong'],
      [{ ...other, key: '' }, 'no PEM private key'],
      [{ ...other, cert: other.cert + good.cert.slice(0, 200) }, 'cut off'],
      [await issue(expired()), 'expired at'],
      [await issue({ hosts: ['10.0.0.10'] }), 'no DNS name'],
    ] as const) {
      const { code, err } = await install(pair)
      expect(err).to.include(message)
      expect(code).to.equal(2)
    }
    await (await openSavedState(path())).update({ options: { 'tls-cert': '/web.pem' } })
    expect((await install(other)).err).to.include('has --tls-cert')
    expect(readFileSync(file(), 'utf8')).to.equal(before)
  })

  requires({ root: process.getuid?.() === 0 }).it("gives no key to another user's ./.holdfast", async () => {
    mkdirSync(path('.holdfast'))
    await (await openSavedState(path('.holdfast'))).update({ options: {} })
    const pair = await issue()
    const options = { cwd: path(), input: pair.cert + pair.key, env: { [serverSearchVariable]: 'off' } }
    const run = (): number | null => spawnSync(process.execPath, [cliPath, 'cert', 'install', '-'], options).status
    expect(run()).to.equal(0)
    chownSync(path('.holdfast'), 65_534, 65_534)
    expect(run()).to.equal(3)
  })

  it('lets a server start with an expired or a damaged file, and keep the last good one', async () => {
    await install(await issue())
    const old = await issue(expired())
    writeFileSync(file(), old.cert + old.key)
    const running = await serve()
    writeFileSync(file(), old.cert.slice(0, 200))
    const started = await serve()
    await until('both warn', () => running.warnings.length > 0 && started.warnings.length > 0)
    expect([await shownAt(running.s3), await shownAt(started.s3)]).to.deep.equal([serialOf(old), started.own])
  })

  requires('openssl').it(
    'serves an RSA key with both versions of TLS, and the console takes no weak cipher',
    async () => {
      const [chain, key] = [path('chain'), path('key')]
      const request = `req -x509 -newkey rsa:2048 -nodes -subj /CN=x -addext subjectAltName=DNS:${name}`.split(' ')
      execFileSync('openssl', [...request, '-out', chain, '-keyout', key], { stdio: 'ignore' })
      expect((await cert(['install', chain, key])).code).to.equal(0)
      const { own, page, s3 } = await serve()
      for (const port of [page, s3]) {
        for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
          expect(await shownAt(port, { servername: name, maxVersion })).to.equal(
            serialOf({ cert: readFileSync(chain, 'utf8') }),
          )
          expect(await shownAt(port, { maxVersion })).to.equal(own)
        }
      }
      for (const ciphers of ['AES128-GCM-SHA256', 'ECDHE-RSA-AES128-SHA256']) {
        const weak = { servername: name, maxVersion: 'TLSv1.2', ciphers } as const
        expect(await codeOf(shownAt(s3, weak))).to.equal('none')
        expect(await codeOf(shownAt(page, weak))).not.to.equal('none')
      }
    },
  )
})
