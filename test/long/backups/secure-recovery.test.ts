/** Backup, restore and `meta recover` of a cluster in mode `required`, with a right, wrong, missing and lost master key. */

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect } from 'chai'
import { authorityFiles } from '../../../src/main/certs/directory.ts'
import type { Credentials, NewKey } from '../../../src/main/index.ts'
import { securityMarkerName } from '../../../src/main/node/security-marker.ts'
import { TestCluster } from '../../support/cluster.ts'
import { content, sha256 } from '../../support/content.ts'
import { codeOf } from '../../support/outcomes.ts'
import { runCli, until } from '../../support/processes.ts'

const bytes = content(1, 300_000)

describe('real processes: recovery in mode required', () => {
  let cluster: TestCluster
  let ann: NewKey
  let backup: string
  let rightKey: string[]
  let otherKey: string[]
  /** The incarnation of `meta recover`. It is random, and the backup is older. */
  let seen = '1'

  async function read(credentials: Credentials, meta = cluster.meta): Promise<void> {
    const store = await cluster.connect({ credentials, meta })
    try {
      expect(sha256(await (await store.get('photos', 'cat')).bytes())).to.equal(sha256(bytes))
    } finally {
      await store.close()
    }
  }

  async function untilServing(): Promise<void> {
    await cluster.untilUp()
    await until('the disks have reported', async () => {
      const { lost, checking } = (await cluster.status()).chunks
      return lost === 0 && checking === 0
    })
    await read(ann)
    await cluster.ok(['put', '-', `photos/${randomBytes(4).toString('hex')}`], 'new')
  }

  /** Starts a meta node with `flags` in place of its master key. */
  function startWith(id: string, flags: readonly string[]): void {
    const node = cluster.node(id)
    const args = node.args.filter((arg, i) => ![arg, node.args[i - 1]].some((one) => one?.includes('-master-key')))
    cluster.nodes.splice(cluster.nodes.indexOf(node), 1, { ...node, args: [...args, ...flags] })
    cluster.startNode(id)
  }

  async function untilStorageIsAlone(): Promise<void> {
    for (const { id, listen } of cluster.nodes.filter(({ kind }) => kind === 'storage')) {
      const url = `http://127.0.0.1:${Number(listen.split(':')[1]) + 1000}/readyz`
      await until(`${id} has lost the leader`, async () => (await fetch(url)).status !== 200)
    }
  }

  const restore = (): string[] => {
    const { directory, listen } = cluster.node('m1')
    return ['restore', backup, '--data', directory, '--id', 'm1', '--listen', listen, '--seen', seen]
  }

  before(async () => {
    cluster = await TestCluster.start({ secure: true, storage: 3, zones: 3 })
    backup = join(cluster.directory, 'meta.hfb')
    rightKey = ['--master-key-file', authorityFiles(cluster.certificates).masterKey]
    otherKey = ['--master-key-file', join(cluster.directory, 'other.key')]
    await writeFile(otherKey[1]!, randomBytes(32).toString('hex'), { mode: 0o600 })
    await cluster.ok(['mb', 'photos'])
    await cluster.ok(['put', '-', 'photos/cat', '--write', 'all'], bytes)
    ann = await cluster.json<NewKey>(['user', 'add', 'ann'])
    await cluster.ok(['grant', 'ann', 'read', 'photos'])
    await until('the mode is recorded', () => existsSync(join(cluster.node('m1').directory, securityMarkerName)))
    await cluster.ok(['backup', backup])
  })

  after(async () => await cluster?.stop())

  it('a copy that is restored beside the cluster reads its chunks (security rule 9)', async () => {
    const { directory, listen } = await cluster.newMeta('m9')
    const place = ['--data', directory, '--id', 'm9', '--listen', listen]
    expect((await runCli(['restore', backup, ...place, '--copy', ...rightKey])).code).to.equal(0)
    cluster.startNode('m9')
    try {
      await cluster.untilReady('m9')
      await read(ann, [listen])
    } finally {
      await cluster.kill('m9')
      cluster.nodes.splice(cluster.nodes.indexOf(cluster.node('m9')), 1)
    }
  })

  it('a member with a wrong or missing master key ends, and a new one is refused (security rule 9)', async () => {
    await cluster.untilAgreed()
    await cluster.kill('m3', 'SIGTERM')
    startWith('m3', [])
    expect((await cluster.ended('m3')).stderr).to.match(/needs the master key/)
    startWith('m3', otherKey)
    const wrong = await cluster.ended('m3')
    expect([wrong.code, wrong.stderr.includes('the master key is wrong')]).to.deep.equal([7, true])

    await cluster.newMeta('m4')
    startWith('m4', otherKey)
    const added = await cluster.run(['meta', 'add', `m4=${cluster.node('m4').address}`])
    expect([added.code, added.stderr.includes('master key')], added.stderr).to.deep.equal([4, true])
    await cluster.kill('m4')
  })

  it('meta recover sees a member that still runs, checks the master key and keeps the mode (security rule 9)', async () => {
    await cluster.kill('m1', 'SIGTERM')
    const recover = ['meta', 'recover', '--data', cluster.node('m1').directory, '--id', 'm1', '--yes']
    expect((await runCli(recover)).stderr).to.match(/other members are still there \(m2 /)
    await cluster.kill('m2')
    await untilStorageIsAlone()
    const wrong = await runCli([...recover, ...otherKey])
    expect([wrong.code, wrong.stdout]).to.deep.equal([7, ''])
    expect(wrong.stderr).to.match(/the master key is wrong/)
    const recovered = await runCli(recover)
    expect(recovered.stderr).to.match(/warning: the master key is missing/)
    expect(recovered.stdout).to.match(/^recovered.*stays required/s)
    seen = /, incarnation (\d+)/.exec(recovered.stdout)?.[1] ?? ''
    cluster.startNode('m1')
    await untilServing()
  })

  it('restore checks the master key, keeps the mode and warns of revoked keys (security rule 9)', async () => {
    await cluster.ok(['key', 'revoke', ann.accessKeyId])
    expect(await codeOf(read(ann))).to.equal('UNAUTHENTICATED')
    const beside = restore().with(3, join(cluster.directory, 'beside'))
    expect((await runCli(beside)).stderr).to.match(/meta node m1 at \S+ answers and requires a certificate/)

    await cluster.kill('m1')
    await rm(cluster.node('m1').directory, { recursive: true })
    await untilStorageIsAlone()
    const wrong = await runCli([...restore(), ...otherKey])
    expect([wrong.code, wrong.stdout]).to.deep.equal([7, ''])
    const restored = await runCli([...restore(), ...rightKey])
    expect([restored.code, restored.stderr]).to.deep.equal([0, ''])
    expect(restored.stdout).to.match(/master key is correct.*revoked after the backup are valid again.*--tls-cert/s)

    const { directory, listen } = cluster.node('m1')
    const open = await runCli([
      'meta',
      '--id',
      'm1',
      '--listen',
      listen,
      '--data',
      directory,
      '--peers',
      `m1=${listen}`,
    ])
    expect(open.stderr).to.match(/the cluster requires TLS \(recorded in/)
    cluster.startNode('m1')
    await untilServing()
  })

  it('goes on with a new master key and the old access keys after the master key is lost', async () => {
    await cluster.kill('m1', 'SIGTERM')
    startWith('m1', otherKey)
    const [advice = ''] = /--replace-master-key \w+/.exec((await cluster.ended('m1')).stderr) ?? []
    startWith('m1', [...otherKey, ...advice.split(' ')])
    await untilServing()
    await until('the new master key is recorded', async () => /\bno$/m.test(await cluster.ok(['key', 'ls', 'ann'])))
  })
})
