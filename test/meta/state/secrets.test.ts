/** Secrets and the master key on a real meta node: what reaches the disk, and which key lets the node start. */

import { createDecipheriv, createHash, hkdfSync, randomBytes } from 'node:crypto'
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect } from 'chai'
import { decode } from '../../../src/base/schema.ts'
import { accessRecord, keyRecord } from '../../../src/core/meta/schema/access-records.ts'
import { keys } from '../../../src/core/meta/schema/keys.ts'
import type { NewKey, StoreError } from '../../../src/main/index.ts'
import { metaStores } from '../../../src/main/node/meta-stores.ts'
import { createMachine } from '../../../src/meta/state/machine.ts'
import { metaMethods } from '../../../src/wire/methods.ts'
import { type LocalNode, startLocalNode } from '../../support/metadata/local-node.ts'
import { freePort, until } from '../../support/processes.ts'
import { MetaKit } from '../kit.ts'

async function collect(pieces: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const all: Buffer[] = []
  for await (const piece of pieces) all.push(Buffer.from(piece))
  return Buffer.concat(all)
}

describe('stored secrets and the master key', () => {
  const [masterKey, otherKey] = [randomBytes(32).toString('hex'), randomBytes(32).toString('hex')]
  let directory: string
  let address: string
  let local: LocalNode | undefined

  const stop = async (): Promise<void> => {
    await local?.stop()
    local = undefined
  }
  async function restart(key: string | undefined, flags: Record<string, string> = {}): Promise<LocalNode> {
    await stop()
    local = await startLocalNode({ directory, address, masterKey: key, flags })
    return local
  }
  const recorded = (): string | undefined => {
    const stored = local?.node.peek(keys.access())
    return stored && decode(accessRecord, stored).masterKeyCheck
  }
  const refusal = (key: string, flags: Record<string, string> = {}): Promise<StoreError> =>
    restart(key, flags).then(
      () => expect.fail('the node started'),
      (error: StoreError) => error,
    )

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'holdfast-secrets-'))
    address = `127.0.0.1:${await freePort()}`
  })

  afterEach(async () => {
    await stop()
    await rm(directory, { recursive: true, force: true })
  })

  it('keeps a secret out of the log, a snapshot and a backup, but can decrypt it (security rule 7)', async () => {
    const { store, node } = await restart(masterKey)
    const added: NewKey[] = [await store.access.users.add('ann'), await store.access.keys.add('ann')]
    const places: Record<string, Buffer> = {}
    await store.admin.backup(async (bytes) => void (places['backup'] = await collect(bytes)))
    for (const { accessKeyId, secretAccessKey } of added) {
      const { sealedSecret: sealed, secretHash } = decode(keyRecord, node.peek(keys.accessKey(accessKeyId))!)
      expect(Buffer.from(secretHash)).to.deep.equal(createHash('sha256').update(secretAccessKey).digest())
      const key = Buffer.from(hkdfSync('sha256', Buffer.from(masterKey, 'hex'), '', 'holdfast access keys', 32))
      const cipher = createDecipheriv('aes-256-gcm', key, sealed.subarray(0, 12))
      cipher.setAAD(Buffer.from(accessKeyId)).setAuthTag(sealed.subarray(-16))
      expect(Buffer.concat([cipher.update(sealed.subarray(12, -16)), cipher.final()]).toString()).to.equal(
        secretAccessKey,
      )
    }
    await stop()
    const entries = await readdir(directory, { recursive: true, withFileTypes: true })
    const log = entries.filter((one) => one.isFile() && !one.parentPath.endsWith('state'))
    places['log'] = Buffer.concat(await Promise.all(log.map((one) => readFile(join(one.parentPath, one.name)))))
    const machine = createMachine(metaStores(directory))
    await machine.open()
    places['snapshot'] = await collect((await machine.snapshot()).pieces)
    await machine.close()
    expect(places).to.have.all.keys('log', 'snapshot', 'backup')
    for (const [place, bytes] of Object.entries(places)) {
      for (const { accessKeyId, secretAccessKey } of added) {
        const found = [accessKeyId, secretAccessKey, masterKey, Buffer.from(masterKey, 'hex')].map((one) =>
          bytes.includes(one),
        )
        expect(found, place).to.deep.equal([true, false, false, false])
      }
    }
  })

  it('does not tie an open cluster without access keys to its master key', async () => {
    await (await restart(masterKey)).store.buckets.create('photos')
    await (await restart(masterKey)).store.buckets.create('videos')
    expect(await (await restart(otherKey)).store.buckets.list()).to.have.length(2)
    expect(recorded() ?? '').to.equal('')
  })

  it('does not start with another master key, unless told to replace the recorded one (security rule 9)', async () => {
    await restart(masterKey)
    const old = await local!.store.access.users.add('ann')
    const check = await until('the master key is recorded', () => recorded())
    const wrong = await refusal(otherKey)
    expect(wrong.code).to.equal('UNAUTHENTICATED')
    expect(wrong.message)
      .to.match(/master key is wrong/)
      .and.contain(`--replace-master-key ${check}`)
    expect((await refusal(otherKey, { 'replace-master-key': '0'.repeat(16) })).code).to.equal('UNAUTHENTICATED')
    expect((await refusal(otherKey, { 'replace-master-key': otherKey })).message)
      .to.match(/16 hex digits/)
      .and.not.contain(otherKey)

    await restart(otherKey, { 'replace-master-key': check })
    await until('the new master key is recorded', () => recorded() !== check)
    const { access } = (await restart(otherKey)).store
    const fresh = await access.keys.add('ann')
    expect((await access.keys.list()).map((key) => [key.accessKeyId, key.canSign])).to.deep.equal([
      [old.accessKeyId, false],
      [fresh.accessKeyId, true],
    ])
    expect((await refusal(masterKey)).code).to.equal('UNAUTHENTICATED')
  })

  it('names the upgrade when access calls reach a cluster of version 2', async () => {
    const kit = await MetaKit.open(2)
    const refusals = [
      await kit.refused(metaMethods.listUsers, {}),
      await kit.refused(metaMethods.listPolicies, {}),
      await kit.refused(metaMethods.createUser, { name: 'ann', key: { id: 'key', secret: 's'.repeat(16) } }),
      await kit.refused(metaMethods.setGrant, { user: 'ann', grant: { level: 'read', bucket: 'photos' } }),
    ]
    for (const { code, message } of refusals)
      expect(`${code} ${message}`).to.match(/^INCOMPATIBLE_VERSION .*holdfast upgrade/)
    await kit.machine.close()
  })
})
