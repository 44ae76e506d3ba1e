/** The name of a KMS key stays with its objects on real servers. The tests run in order. */

import { randomBytes } from 'node:crypto'
import { spawnSync } from 'node:child_process'
import { createReadStream, copyFileSync, mkdirSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { expect } from 'chai'
import { createXxHasher } from '../../../src/drivers/system/hasher.ts'
import { backupNameOf } from '../../../src/server/backups/names.ts'
import { verifyBytes } from '../../../src/server/backups/verify.ts'
import { cliPath, until } from '../../support/processes.ts'
import { release060 } from '../../support/released.ts'
import { type TestMachine, testMachines } from '../../support/server/machines.ts'
import { succeeds } from '../../support/server/restore.ts'

const sse = 'x-amz-server-side-encryption'
const named = { [sse]: 'aws:kms', [`${sse}-aws-kms-key-id`]: 'app' }
const secret = randomBytes(32)
const variables = { MINIO_KMS_SECRET_KEY: `app:${secret.toString('base64')}` }
const bodies = { small: randomBytes(1000), large: randomBytes(9 * 2 ** 20) }

async function expectObjects(server: TestMachine, bucket: string, headers: object = named): Promise<void> {
  for (const [key, body] of Object.entries(bodies)) {
    const reply = await until(`${key} is readable`, async () => {
      const found = await server.s3('GET', `/${bucket}/${key}`)
      return found.bytes.equals(body) && found
    })
    const shown = Object.entries(reply.headers).filter(([name]) => name.startsWith(sse))
    expect(Object.fromEntries(shown), key).to.eql(headers)
  }
}

describe('long: the name of a KMS key', () => {
  const machine = testMachines()
  const disksOf = (name: string): string[] => ['--disk', ...[1, 2, 3, 4].map((at) => `${machine(name).disk}-${at}`)]
  let a: TestMachine
  let b: TestMachine

  async function expectAll(server: TestMachine): Promise<void> {
    await expectObjects(server, 'photos')
    expect(await server.ok('defaults')).to.match(/KMS keys +default, app\n/)
    expect((await server.s3('GET', '/photos?encryption')).text).to.include('<KMSMasterKeyID>app<')
  }

  /** Copies `photos` to a new bucket of `b`. Resolves to the warnings of `add` and `verify`. */
  async function replicate(to: string, headers: object): Promise<string[]> {
    await b.ok(`mb ${to}`)
    const { accessKeyId, secretAccessKey } = await b.withStore(({ access }) => access.keys.add('admin'))
    const remote = `--to ${b.host}:${b.port}/${to} --remote-ca ${b.file.security!.ca} --remote-access-key ${accessKeyId}`
    const added = await succeeds(a.cli(`replication add photos ${remote}`, secretAccessKey))
    await expectObjects(b, to, headers)
    const verified = await succeeds(a.cli('replication verify photos'))
    await a.ok('replication rm photos')
    return [added.stderr, verified.stderr]
  }

  it('comes from MINIO_KMS_SECRET_KEY, whose key is in no file and no log', async () => {
    a = machine('a')
    await a.start(['--init', '--single', ...disksOf('a')], variables)
    await a.ok('mb photos')
    await a.withStore(({ buckets }) => buckets.configure('photos', { kms: { keyId: 'app' } }))
    for (const [key, body] of Object.entries(bodies)) await a.s3('PUT', `/photos/${key}`, body)
    await expectAll(a)
    const text = secret.toString('base64')
    expect(a.running.output()).not.to.include(text)
    const grep = (pattern: string) => spawnSync('grep', ['-rqF', '-D', 'skip', '-e', pattern, dirname(a.dir)]).status
    expect([grep('photos'), grep(text), grep(secret.toString('hex'))]).to.eql([0, 1, 1])
  })

  it('stops no server of release 0.6.0, and is dropped by a site below cluster version 7', async () => {
    b = machine('b')
    b.build = (await release060()).cli
    await b.start(['--init', '--single'], variables)
    await b.stop()
    b.build = cliPath
    await b.start([], variables)
    expect(b.running.output()).to.match(/warning: MINIO_KMS_SECRET_KEY has no effect yet: .*holdfast upgrade.*restart/)
    const refused = await b
      .s3('PUT', '/early')
      .then(() => b.s3Client()({ method: 'PUT', path: '/early/a', headers: named }))
    expect([refused.status, refused.text.includes('holdfast upgrade')]).to.eql([501, true])
    expect((await replicate('old', { [sse]: 'AES256' }))[1]).to.include('2 versions are SSE-S3')
  })

  it('is replicated only to a site that has declared it, and the commands say so', async () => {
    await b.ok('upgrade --yes')
    const [added, verified] = await replicate('without', { [sse]: 'AES256' })
    expect(added).to.include('holdfast defaults set --kms-key app')
    expect(verified).to.include('2 versions are SSE-S3')
    expect(await b.ok('defaults')).to.match(/undeclared KMS keys +app/)
    await b.ok('defaults set --kms-key app')
    expect((await replicate('with', named)).join()).not.to.include('SSE-S3')
    await b.stop()
  })

  it('survives the conversion to stripes', async () => {
    await a.withStore(async (store) => {
      const isCoded = async () =>
        (await store.stat('photos', 'large')).chunks.some(({ stripe }) => stripe !== undefined)
      expect(await isCoded()).to.equal(false)
      await store.erasure.set('photos', '2+2', { afterMs: 0 })
      await until('it is converted', isCoded)
    })
    await expectAll(a)
  })

  it('survives a rotation of the master key', async () => {
    expect(await a.ok(`master-key rotate ${machine.path('new')}`)).to.include('finished')
    await a.ok(`master-key export ${machine.path('key')}`)
    await a.ok('master-key retire')
    await expectAll(a)
  })

  it('is in a metadata backup', async () => {
    mkdirSync(machine.path('archive'))
    await a.ok(`archive add --to ${machine.path('archive')} --shared-filesystem`)
    await a.ok('archive run --wait')
    const backup = machine.path('backup')
    await a.ok(`backup ${backup}`)
    await a.stop()
    rmSync(a.dir, { recursive: true })
    const folder = join(`${a.disk}-1`, 'meta-backups')
    mkdirSync(folder, { recursive: true })
    copyFileSync(
      backup,
      join(folder, backupNameOf(await verifyBytes(await createXxHasher(), createReadStream(backup)))),
    )
    await succeeds(a.spawn(['--restore', '--master-key-file', machine.path('key'), ...disksOf('a')]).ended)
    await a.startAsUnit()
    await expectAll(a)
    await a.stop()
  })

  it('returns with a restore from the archive', async () => {
    const c = machine('c')
    const source = ['--from', machine.path('archive'), '--master-key-file', machine.path('key')]
    await succeeds(c.spawn(['--restore', ...source, ...disksOf('c')]).ended)
    await c.startAsUnit()
    await expectAll(c)
  })
})
