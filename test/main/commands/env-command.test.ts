/** `holdfast env` on directories as `up` and `server` leave them. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { addEnvCommand } from '../../../src/main/commands/env-command.ts'
import { type ClusterS3, writeClusterFile } from '../../../src/main/local/cluster-file.ts'
import { runHoldfast, type Said } from '../../support/command-line.ts'
import { shell } from '../../support/processes.ts'

describe('holdfast env', () => {
  let dir: string
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-env-'))
  })
  afterEach(() => rmSync(dir, { recursive: true }))

  function record(given: Partial<ClusterS3>): void {
    const s3 = { endpoint: 'https://127.0.0.1:7480', accessKeyId: 'id', secretAccessKey: 'secret', pid: 1, ...given }
    writeClusterFile(dir, { clusterId: 'c', meta: [], storage: [], s3, security: { ca: '/certs/ca.pem' } })
  }
  const env = (...flags: string[]): Promise<Said> =>
    runHoldfast(['env', '--dir', dir, ...flags], { connect: () => expect.fail('it calls no node') }, addEnvCommand)
  const ca = async (): Promise<unknown> => JSON.parse((await env('--json')).out).AWS_CA_BUNDLE

  it('gives a shell a secret with any characters, and drops an earlier session token', async () => {
    const secretAccessKey = `it's "$(echo no)" \`echo no\` \\ ; *`
    record({ secretAccessKey })
    const script = 'AWS_SESSION_TOKEN=old; eval "$2"; printf %s "$AWS_SESSION_TOKEN$AWS_SECRET_ACCESS_KEY"'
    expect((await shell(script, (await env()).out)).stdout).to.equal(secretAccessKey)
  })

  it("names the cluster's CA only if the gateway has a certificate from it", async () => {
    record({ endpoint: 'http://127.0.0.1:7480' })
    expect(await ca()).to.equal(undefined)
    record({})
    expect(await ca()).to.equal('/certs/ca.pem')
    const state = { format: 1, options: { 'tls-cert': '/web.pem' }, disks: {}, buckets: [] }
    writeFileSync(join(dir, 'server.json'), JSON.stringify(state))
    expect(await ca()).to.equal(undefined)
  })

  it('names the CA inside a directory that was moved, or that a container mounts elsewhere', async () => {
    record({})
    mkdirSync(join(dir, 'security/certs'), { recursive: true })
    writeFileSync(join(dir, 'security/certs/ca.pem'), '')
    expect(await ca()).to.equal(join(dir, 'security/certs/ca.pem'))
  })

  it('prints nothing for a shell if the directory has no gateway or no key', async () => {
    expect(await env()).to.include({ code: 3, out: '' })
    record({ accessKeyId: '' })
    expect(await env()).to.include({ code: 3, out: '' })
  })
})
