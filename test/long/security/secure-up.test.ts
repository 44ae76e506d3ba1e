/** `holdfast up --secure` across restarts, and drills on secure clusters. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import type { DrillReport } from '../../../src/drills/types.ts'
import { dayMs } from '../../../src/drivers/tls/issue.ts'
import { issueNodeFiles, nodeFiles } from '../../../src/main/certs/directory.ts'
import { readClusterFile } from '../../../src/main/local/cluster-file.ts'
import { readAdminKey, securityFiles } from '../../../src/main/local/security-files.ts'
import { startUp, stopUp } from '../../support/local-cluster.ts'
import { type Ended, type Running, runCli, until } from '../../support/processes.ts'
import { release020 } from '../../support/released.ts'

const small = ['--meta', '1', '--storage', '2', '--console', 'off']
/** Short periods and wide tolerances: the tests ask only whether the drill works. */
const quick = '--json --warm 500ms --measure 1s --response-time 100000 --throughput 100 --error-rate 100 --cpu 1000'

describe('long: a secure local cluster', () => {
  let dir: string
  let up: Running | undefined

  function run(line: string, input?: string): Promise<Ended> {
    return runCli([...line.split(' '), '--dir', dir], input)
  }

  async function ok(line: string, input?: string): Promise<string> {
    const { code, stdout, stderr } = await run(line, input)
    expect(code, `${line}: ${stderr}`).to.equal(0)
    return stdout
  }

  /** Resolves to the output of `up` until it was ready. */
  async function restart(flags: readonly string[] = [], cli?: string): Promise<string> {
    await stopUp(up)
    up = await startUp(dir, flags, cli)
    return up.output()
  }

  function expectPassed({ code, stdout, stderr }: Ended): DrillReport {
    expect(code, stderr + stdout).to.equal(0)
    const report = JSON.parse(stdout) as DrillReport
    expect(report.verified.objects).to.be.greaterThan(0)
    return report
  }

  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), 'holdfast-secure-'))
  })

  afterEach(async () => {
    await stopUp(up)
    rmSync(dir, { recursive: true, force: true })
  })

  it('is made from the open cluster of 0.2.0 after an upgrade, and keeps its data', async () => {
    await restart(small, (await release020()).cli)
    await ok('mb photos')
    await ok('put - photos/cat', 'kept')
    expect(await restart(['--secure']).catch(String)).to.include('run "holdfast upgrade --yes"')
    expect(await restart()).to.match(/no S3 gateway.* upgrade --yes/)
    const refused = await run('s3 --listen 127.0.0.1:0')
    expect([refused.code, refused.stderr.includes('holdfast upgrade')], refused.stderr).to.deep.equal([4, true])
    await ok('upgrade --yes')
    await restart(['--secure'])
    expect(await ok('get photos/cat -')).to.equal('kept')
    await restart()
    const plain = await runCli(['ls', '--meta', readClusterFile(dir)?.meta[0]?.address ?? ''])
    expect(plain.code, plain.stderr).to.equal(7)
    expect(await ok('get photos/cat -')).to.equal('kept')
  })

  it('renews certificates that expire soon or lack a host, and issues them for new nodes', async () => {
    await restart(['--secure', ...small])
    await stopUp(up)
    const { certificates } = securityFiles(dir)
    const soon = { hosts: ['127.0.0.1', 'localhost'], notAfterMs: Date.now() + dayMs }
    await issueNodeFiles(certificates, { role: 'meta', node: 'm1', ...soon }, { replace: true })
    await issueNodeFiles(certificates, { role: 'storage', node: 's1', hosts: ['other'] }, { replace: true })
    const kept = (): string => readFileSync(nodeFiles(certificates, 'storage', 's2').cert, 'utf8')
    const before = kept()
    const output = await restart(['--meta', '3', '--storage', '3'])
    expect(output).to.match(/renewed .*meta-m1.*\nrenewed .*storage-s1/)
    expect(kept()).to.equal(before)
    await ok('mb photos')
    await ok('put - photos/cat --write all', 'x')
  })

  it('replaces the revoked certificate of a removed node, so that the node can return', async () => {
    await restart(['--secure', ...small])
    await ok('node remove s2 --yes')
    expect(await restart())
      .to.include('was revoked')
      .and.include('s2 was removed')
    await ok('node activate s2')
    await ok('mb photos')
    await until(
      's2 takes a replica',
      async () => (await run('put - photos/cat --replicas 2 --write all', 'x')).code === 0,
    )
  })

  it('finishes an interrupted registration of the admin key, but does not restore a revoked key', async () => {
    await restart(['--secure', ...small])
    const { adminKey, masterKey } = securityFiles(dir)
    const { clusterId: _, ...key } = readAdminKey(adminKey) ?? expect.fail('no admin key')
    writeFileSync(adminKey, JSON.stringify(key))
    await restart()
    await ok('user add other --policy admin')
    await ok(`key revoke ${key.accessKeyId}`)
    expect(await restart()).to.include('was revoked')
    expect((await run('ls')).code).to.equal(7)
    rmSync(adminKey)
    await restart()
    await ok('ls')
    rmSync(masterKey)
    expect(await restart().catch(String)).to.include(`master key ${masterKey} is missing`)
  })

  it('passes a live drill', async () => {
    await restart(['--secure'])
    expectPassed(await run(`drill kill-meta-leader --live --yes ${quick}`))
  })

  it('passes a drill with proxies on a temporary cluster', async () => {
    const report = expectPassed(await runCli(`drill partition-node --secure ${quick}`.split(' ')))
    expect(JSON.stringify(report)).to.include('security required')
  })
})
