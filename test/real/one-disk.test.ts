/** A secure cluster of one disk with the defaults of `holdfast server`, as commands, older programs and a root key use it. */

import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3'
import { expect } from 'chai'
import { connect, type Store } from '../../src/main/index.ts'
import type { ClusterFile } from '../../src/main/local/cluster-file.ts'
import { content, sha256 } from '../support/content.ts'
import { codeOf } from '../support/outcomes.ts'
import { portForUp, type Running, spawnCli, until } from '../support/processes.ts'
import { release030 } from '../support/released.ts'
import { s3Client } from '../support/s3/requests.ts'

describe('real processes: a cluster of one disk', () => {
  let directory: string
  let up: Running
  let file: ClusterFile
  let store: Store
  let ca: string

  async function holdfast(args: readonly string[], env: Record<string, string> = {}): Promise<string> {
    const { code, stdout, stderr } = await spawnCli(args, { env }).ended
    expect(code, stdout + stderr).to.equal(0)
    return stdout
  }

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-one-disk-'))
    const shape = ['--single', '--secure', '--storage', '1']
    up = spawnCli(['up', ...shape, '--dir', directory, '--port', String(portForUp())])
    await until('holdfast is ready', () => up.output().includes('holdfast is ready'))
    file = JSON.parse(await readFile(join(directory, 'cluster.json'), 'utf8')) as ClusterFile
    ca = file.security?.ca ?? ''
    store = await connect({ dir: directory })
    const change = ['--replicas', 'grow', '--object-ownership', 'BucketOwnerEnforced']
    await holdfast(['defaults', 'set', ...change, '--dir', directory])
    await store.buckets.create('data')
  })

  after(async () => {
    await store?.close()
    up?.child.kill('SIGINT')
    await up?.ended
    await rm(directory, { recursive: true, force: true })
  })

  it('shows its defaults, is healthy, and says that it keeps one copy', async () => {
    await store.put('data', 'a', 'text')
    const where = ['--dir', directory]
    await holdfast(['defaults', 'set', '--lower-replicas', ...where])
    expect(await holdfast(['defaults', ...where])).to.match(/replicas +grow, now 1\n.* BucketOwnerEnforced/)
    await until('it is healthy', async () => (await store.admin.status()).verdict === 'healthy')
    expect(await holdfast(['status', ...where])).to.include('keeps one copy')
    expect(await holdfast(['doctor', ...where])).to.include('writing works: ')
  })

  it('takes the default puts of version 0.3, stores them once, and gives its buckets the ownership control', async () => {
    const credentials = await store.access.users.add('old', { policies: ['readwrite'] })
    const old = await (await release030()).connect({ meta: file.meta.map(({ address }) => address), ca, credentials })
    try {
      await old.buckets.create('old')
      for (const size of [100, 9_000_000]) {
        expect(await old.put('old', 'k', content(1, size))).to.include({ durable: 1 })
        expect(sha256(await (await old.get('old', 'k')).bytes())).to.equal(sha256(content(1, size)))
      }
    } finally {
      await old.close()
    }
    expect((await store.buckets.get('old')).config.ownership).to.equal('BucketOwnerEnforced')
    expect(await store.admin.fsck({ deep: true })).to.include({ verdict: 'whole', short: 0 })
    const storedBytes = await until('the disk reports the object', async () => {
      const stored = (await store.admin.status()).nodes[0]?.disks[0]?.storedBytes ?? 0
      return stored > 9_000_000 && stored
    })
    expect(storedBytes).to.be.below(10_000_000)
  })

  it('accepts a secret of 8 characters only on request, and then on every route', async () => {
    const credentials = { accessKeyId: 'minioadmin', secretAccessKey: `a"$'\\#/+` }
    const { users, keys } = store.access
    expect(await codeOf(users.add('root', { credentials }))).to.equal('INVALID_ARGUMENT')
    await users.add('root', { credentials, allowShortSecret: true, policies: ['admin'] })
    const add = (secretAccessKey: string) =>
      codeOf(keys.add('root', { credentials: { accessKeyId: 'admin', secretAccessKey }, allowShortSecret: true }))
    expect([await add('1234567'), await add('1'.repeat(1025)), await add('1234 678')]).to.deep.equal([
      'INVALID_ARGUMENT',
      'INVALID_ARGUMENT',
      'none',
    ])

    const s3 = s3Client(file.s3?.endpoint ?? '', credentials, {
      requestHandler: { httpsAgent: { ca: await readFile(ca) } },
    })
    await s3.send(new PutObjectCommand({ Bucket: 'data', Key: 'by-root', Body: 'signed' }))
    const { Body } = await s3.send(new GetObjectCommand({ Bucket: 'data', Key: 'by-root' }))
    expect(await Body?.transformToString()).to.equal('signed')
    s3.destroy()

    const key = { HOLDFAST_ACCESS_KEY: credentials.accessKeyId, HOLDFAST_SECRET_KEY: credentials.secretAccessKey }
    const home = { XDG_CONFIG_HOME: join(directory, 'config') }
    const cluster = ['--meta', file.meta[0]?.address ?? '', '--ca', ca]
    expect(await holdfast(['whoami', ...cluster], key)).to.include('root')
    await holdfast(['profile', 'add', 'mine', ...cluster], { ...key, ...home })
    expect(await holdfast(['whoami', '--profile', 'mine'], home)).to.include('root')

    const login = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(credentials) }
    expect((await fetch(new URL('/api/login', file.console), login)).status).to.equal(200)
  })
})
