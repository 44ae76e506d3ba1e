/** What only a node's process shows: SIGHUP, and the environment of its commands. */

import { existsSync, readFileSync } from 'node:fs'
import { expect } from 'chai'
import { initCertificates, issueNodeFiles } from '../../src/main/certs/directory.ts'
import { freePort, type Running, spawnCli, until } from '../support/processes.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

describe('a node process', () => {
  const path = temporaryDirectory()
  const masterKey = '5a'.repeat(32)
  let node: Running

  async function start(...flags: string[]): Promise<void> {
    const place = ['--listen', '127.0.0.1:0', '--meta', `127.0.0.1:${await freePort()}`]
    node = spawnCli(['storage', '--id', 's1', '--disk', path('disk'), ...place, ...flags], {
      env: { HOLDFAST_MASTER_KEY: masterKey },
    })
    await until('the node listens', () => node.output().includes('storage node listens'))
  }
  afterEach(async () => {
    node.child.kill('SIGKILL')
    await node.ended
  })

  it('reloads its certificate on SIGHUP, and hides the master key from its commands and its log (security rule 7)', async () => {
    await initCertificates(path())
    const request = { role: 'storage', node: 's1', hosts: ['127.0.0.1'] } as const
    const { ca, cert, key } = await issueNodeFiles(path(), request)
    const command = `env > ${path('env.tmp')} && mv ${path('env.tmp')} ${path('env')}`
    await start('--tls-ca', ca, '--tls-cert', cert, '--tls-key', key, '--health-command', command)
    await issueNodeFiles(path(), request, { replace: true })
    node.child.kill('SIGHUP')
    await until('the reload', () => node.output().includes('certificates reloaded'))
    await until('the health command', () => existsSync(path('env')))
    node.child.kill('SIGTERM')
    expect((await node.ended).code).equal(0)
    expect(readFileSync(path('env'), 'utf8') + node.output())
      .include('PATH=')
      .and.not.include(masterKey)
  })

  it('ends on SIGHUP without a certificate', async () => {
    await start()
    node.child.kill('SIGHUP')
    expect((await node.ended).signal).equal('SIGHUP')
  })
})
