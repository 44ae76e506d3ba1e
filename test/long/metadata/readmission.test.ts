/** A node that cannot work with a secure cluster is refused at once, with the cause and the remedy. */

import { writeFileSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { initCertificates, issueNodeFiles } from '../../../src/main/certs/directory.ts'
import { TestCluster, type TestNode } from '../../support/cluster.ts'
import { runCli, until } from '../../support/processes.ts'

describe('adding a node that the cluster would refuse', function () {
  this.timeout(120_000)
  let cluster: TestCluster

  before(async () => {
    cluster = await TestCluster.start({ meta: 3, storage: 2, secure: true })
  })
  after(() => cluster.stop())

  const memberIds = async (): Promise<string[]> =>
    (await cluster.json<{ id: string }[]>(['meta', 'ls'])).map(({ id }) => id)

  async function start({ id, listen }: TestNode): Promise<void> {
    cluster.startNode(id)
    const [host, port] = listen.split(':')
    await until(`${id} listens`, async () => (await fetch(`http://${host}:${Number(port) + 1000}/livez`)).ok)
  }

  /** The timeout would give exit code 5. */
  async function refusalOf({ id, address }: TestNode): Promise<string> {
    const { code, stderr } = await cluster.run(['meta', 'add', `${id}=${address}`, '--timeout', '30s'])
    expect(code, stderr).to.equal(4)
    expect(await memberIds()).not.to.include(id)
    return stderr
  }

  async function followAdvice(message: string): Promise<void> {
    const [, advice = ''] = /"holdfast (cert issue [^"]+)"/.exec(message) ?? []
    const { code, stderr } = await runCli([...advice.split(' '), '--dir', cluster.certificates])
    expect(code, stderr).to.equal(0)
  }

  it('names a revoked certificate, and adds the node after the advised command', async () => {
    const node = cluster.node('m3')
    await cluster.ok(['meta', 'remove', 'm3', '--yes'])
    await cluster.kill('m3')
    await rm(node.directory, { recursive: true })
    await start(node)
    const message = await refusalOf(node)
    expect(message).to.include('the certificate of meta node m3 is revoked')
    await followAdvice(message)
    await until('the reload', () => node.running?.output().includes('certificates reloaded'))
    expect(await cluster.ok(['meta', 'add', `m3=${node.address}`])).to.include('added m3')
  })

  it('names a certificate for another host, and one of another CA', async () => {
    const node = await cluster.newMeta('m4')
    const request = { role: 'meta', node: 'm4', hosts: ['other.example.com'] } as const
    await issueNodeFiles(cluster.certificates, request, { replace: true })
    await start(node)
    expect(await refusalOf(node)).to.match(
      /not valid for the name 127.0.0.1.*cert issue meta m4 --host 127.0.0.1 --force/,
    )
    await cluster.kill('m4')
    const other = join(cluster.directory, 'other')
    await initCertificates(other)
    const { ca, cert, key } = await issueNodeFiles(other, { ...request, hosts: ['127.0.0.1'] })
    Object.assign(node, { args: [...node.args, '--tls-ca', ca, '--tls-cert', cert, '--tls-key', key] })
    await start(node)
    expect(await refusalOf(node)).to.match(/signed by a CA that .* does not trust.*cert issue meta m4/)
    await cluster.kill('m4')
  })

  it('names a wrong master key, and a node that does not run', async () => {
    const node = await cluster.newMeta('m5')
    expect(await refusalOf(node)).to.include(`no meta node answers at ${node.address}: start it first`)
    const key = join(cluster.directory, 'wrong.key')
    writeFileSync(key, 'ab'.repeat(32), { mode: 0o600 })
    Object.assign(node, { args: [...node.args, '--master-key-file', key] })
    await start(node)
    expect(await refusalOf(node)).to.match(/its master key has the check value .*--master-key-file/)
    await cluster.kill('m5')
  })

  it('says that a removed storage node needs a new certificate when it is activated', async () => {
    expect((await cluster.run(['node', 'activate', 's1'])).stderr).to.equal('')
    await cluster.ok(['mb', 'photos'])
    await cluster.ok(['put', '-', 'photos/one', '--replicas', '2', '--write', 'all'], Buffer.alloc(1 << 20, 1))
    await cluster.kill('s2')
    await cluster.ok(['node', 'remove', 's2', '--yes'])
    const { code, stderr } = await cluster.run(['node', 'activate', 's2'])
    expect(code, stderr).to.equal(0)
    await followAdvice(stderr)
    cluster.startNode('s2')
    await cluster.untilUp()
  })
})
