/** The four services as commands and inside another process. None of them reaches a cluster here. */

import { writeFileSync } from 'node:fs'
import { expect } from 'chai'
import { redirectLog } from '../../../src/drivers/telemetry/log-json.ts'
import { createAuthority } from '../../../src/drivers/tls/issue.ts'
import { runEmbedded } from '../../../src/main/service/embedded.ts'
import { testAuthority } from '../../support/certificates.ts'
import { codeOf } from '../../support/outcomes.ts'
import { freePort, type Running, runCli, spawnCli, until } from '../../support/processes.ts'
import { sendRaw } from '../../support/s3/requests.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

describe('a service', () => {
  const inDirectory = temporaryDirectory()
  const write = (name: string, text: string): string => {
    writeFileSync(inDirectory(name), text, { mode: 0o600 })
    return inDirectory(name)
  }
  let running: Running | undefined
  afterEach(() => running?.child.kill('SIGKILL'))

  for (const [name, own, readiness] of [
    ['s3', 'listen: 127.0.0.1:0', 503],
    ['nbd', 'listen: 127.0.0.1:0\ntls-client-ca: ca.pem', 503],
    ['replicator', 'id: r1', 503],
    ['console', 'port: 0', 200],
  ] as const) {
    it(`${name} starts from a file, answers probes, guards its metrics and stops cleanly`, async () => {
      const { ca, cert, key } = await (await testAuthority()).issue('gateway', 'web')
      const token = 'a-token-of-enough-length'
      for (const [file, text] of Object.entries({ 'ca.pem': ca, 'web.pem': cert, 'web.key': key, token }))
        write(file, text)
      const [port, nobody] = [await freePort(), await freePort()]
      const shared = 'tls-cert: web.pem\ntls-key: web.key\nmetrics-token-file: token'
      write('service.yaml', `${own}\n${shared}\nmeta:\n  - 127.0.0.1:${nobody}\nadmin-port: ${port}\n`)
      const env = { HOLDFAST_LISTEN: 'no address', HOLDFAST_TLS_CERT: 'missing.pem', HOLDFAST_ID: 'no id' }
      running = spawnCli([name, '--config', 'service.yaml'], { cwd: inDirectory(), env })
      const statusOf = async (path: string): Promise<number> =>
        (await sendRaw(`http://127.0.0.1:${port}`, { path })).status
      await until(`/readyz gives ${readiness}`, async () => (await statusOf('/readyz')) === readiness)
      expect([await statusOf('/livez'), await statusOf('/metrics')]).to.deep.equal([200, 401])
      const request = { path: '/metrics', headers: { authorization: `Bearer ${token}` } }
      await until('the metrics have the certificate', async () => {
        const { text } = await sendRaw(`https://127.0.0.1:${port}`, request, ca)
        return /^holdfast_certificate_warning_timestamp_seconds\{certificate="https"\} \d/m.test(text)
      })
      running.child.kill('SIGTERM')
      expect((await running.ended).code, running.output()).to.equal(0)
    })
  }

  it('follows its CA file and its client CA, also with an access key in place of a certificate', async () => {
    const { ca, cert, key } = await (await testAuthority()).issue('gateway', 'web')
    const tls = ['--tls-cert', write('web.pem', cert), '--tls-key', write('web.key', key)]
    const authorities = ['--ca', write('ca.pem', ca), '--tls-client-ca', inDirectory('ca.pem')]
    const [port, nobody] = [await freePort(), await freePort()]
    const addresses = ['--listen', '127.0.0.1:0', '--admin-port', `${port}`, '--meta', `127.0.0.1:${nobody}`]
    const env = { HOLDFAST_ACCESS_KEY: 'key', HOLDFAST_SECRET_KEY: 'secret' }
    running = spawnCli(['nbd', ...tls, ...authorities, ...addresses], { env })
    const due = async (): Promise<string> => {
      const { text } = await sendRaw(`http://127.0.0.1:${port}`, { path: '/metrics' })
      const warnings = [...text.matchAll(/^holdfast_certificate_warning\w+\{certificate="(.*)"\} (\S+)$/gm)]
      return warnings.flatMap(([, use, at]) => (Number(at) * 1000 < Date.now() ? use : [])).join()
    }
    await until('nothing is due', async () => (await due()) === '')
    const dayMs = 86_400_000
    const aging = await createAuthority('test', {
      notBeforeMs: Date.now() - 99 * dayMs,
      notAfterMs: Date.now() + dayMs,
    })
    write('ca.pem', aging.cert)
    await until('both CAs are due', async () => (await due()) === 'ca,client-ca', 60_000)
  })

  it('names the file that holds a bad value', async () => {
    const file = write('s3.yaml', 'meta: 127.0.0.1:1\nworkers: 0\n')
    const { code, stderr } = await runCli(['s3', '--config', file])
    expect([code, stderr]).to.deep.equal([2, `holdfast: ${file}: workers: --workers "0" is not valid: use 1 to 64\n`])
  })

  it('runs inside another process until it is stopped, and releases its ports', async () => {
    redirectLog('console', () => undefined)
    const [page, admin, nobody] = [await freePort(), await freePort(), await freePort()]
    const args = ['console', '--meta', `127.0.0.1:${nobody}`, '--port', `${page}`, '--admin-port', `${admin}`, '--json']
    for (let round = 0; round < 2; round++) {
      let stop = (): void => undefined
      const stopped = new Promise<NodeJS.Signals>((resolve) => {
        stop = () => resolve('SIGTERM')
      })
      const ended = runEmbedded(args, stopped)
      try {
        const isReady = async (): Promise<boolean> =>
          (await sendRaw(`http://127.0.0.1:${admin}`, { path: '/readyz' })).status === 200
        await Promise.race([until('it is ready', isReady), ended])
        expect((await sendRaw(`http://127.0.0.1:${page}`, { path: '/' })).status).to.equal(200)
      } finally {
        stop()
        await ended
      }
    }
    expect(await codeOf(runEmbedded(['console', '--unknown'], new Promise(() => undefined)))).to.equal('USAGE')
  })
})
