/** Rotation of the master key on simulated nodes: distribution, the rewrap scan and retirement. */

import assert from 'node:assert/strict'
import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { decode } from '../../../src/base/schema.ts'
import { rewrapKey, rewrapRecord } from '../../../src/core/meta/keys/schema.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { KeyRing } from '../../../src/meta/keys/ring.ts'
import { olderKeyKeptMs } from '../../../src/model/access/key-ring.ts'
import { MetaHost } from '../../../src/sim/cluster/meta-host.ts'
import { metaCalls, raftMethods } from '../../../src/wire/methods.ts'
import { chunkBytes, identityOf, metaConfig } from '../../storage/access/kit.ts'
import { bucket, checkOf, keyOf, newKey, oldKey, onRing, type RingCluster } from './kit.ts'
import { rewrapPassRecord, workKeys } from '../../../src/core/meta/work/schema.ts'
import { LeaderContext } from '../../../src/meta/control/runtime/leader-context.ts'

const times = { writeMs: 0.1, syncMs: 0.5, stallRate: 0, stallMs: 0 }

/** What the holder of one key and of the state can decrypt. */
function openedBy(cluster: RingCluster, masterKey: Uint8Array): string[] {
  return new KeyRing({ crypto: nodeCrypto, masterKey }, { access: () => cluster.access })
    .all()
    .map(({ check }) => check)
}

async function rotateAndRetire({ admin: { admin } }: RingCluster): Promise<void> {
  await admin.masterKey.rotate(newKey)
  await admin.masterKey.retire()
}

describe('the distribution of a new master key', () => {
  it(
    'waits for a member that is down, and never gives the old key a way to the new one (identity rule 10)',
    onRing(async (cluster) => {
      const { admin } = cluster.admin
      const down = cluster.followers[0]!
      down.crash()
      await admin.masterKey.rotate(newKey, { wait: false })
      await cluster.sleep(6000)
      expect(await admin.masterKey.status()).to.include({ phase: 'distributing', check: checkOf(oldKey) })
      expect(JSON.stringify(await admin.status()))
        .to.include('MASTER_KEY_ROTATING')
        .and.include(`waits for meta node ${down.host.id}`)
      expect(openedBy(cluster, oldKey)).to.eql([checkOf(oldKey)])
      expect(openedBy(cluster, newKey)).to.eql([oldKey, newKey].map(checkOf))
      await assert.rejects(admin.masterKey.rotate(keyOf(3)), { code: 'CONFLICT' })
      await assert.rejects(admin.masterKey.retire(), { code: 'CONDITION_FAILED' })
      down.start()
      await cluster.until(() => cluster.access.masterKeyCheck === checkOf(newKey))
      expect(openedBy(cluster, oldKey)).to.eql([])
      expect(openedBy(cluster, newKey)).to.eql([newKey, oldKey].map(checkOf))
    }),
  )

  it(
    'reads files that the operator writes, and can be cancelled while each has the old key',
    onRing(async (cluster) => {
      const { masterKey } = cluster.admin.admin
      await assert.rejects(masterKey.rotate(newKey), { code: 'CONDITION_FAILED', message: /--master-key-file/ })
      const { id } = cluster.leader.host
      cluster.files.set(id, [newKey])
      const cancelled = assert.rejects(masterKey.rotate(newKey), { code: 'CONFLICT', message: /cancelled/ })
      await cluster.sleep(2000)
      expect((await masterKey.status()).waitingFor).to.have.length(2)
      await assert.rejects(masterKey.cancel(), { code: 'CONDITION_FAILED' })
      cluster.files.set(id, [oldKey, newKey])
      expect(await masterKey.cancel()).to.include({ phase: 'idle', check: checkOf(oldKey) })
      await cancelled
      for (const { host } of cluster.metas) cluster.files.set(host.id, [oldKey, newKey])
      await rotateAndRetire(cluster)
      await cluster.restartWith(oldKey, newKey)
      await cluster.expectReadable(newKey)
    }, false),
  )

  it(
    'saves a cluster whose key is left only in memory',
    onRing(async (cluster) => {
      for (const { host } of cluster.metas) cluster.files.set(host.id, [newKey])
      await rotateAndRetire(cluster)
      await cluster.expectReadable(newKey)
    }, false),
  )

  it(
    'continues if the nodes restart to replace a key that the ring still opens (identity rule 10)',
    onRing(async (cluster) => {
      const { masterKey } = cluster.admin.admin
      cluster.files.set(cluster.leader.host.id, [newKey])
      await masterKey.rotate(newKey, { wait: false })
      cluster.replacesMasterKey = checkOf(oldKey)
      await cluster.restartWith(newKey)
      await rotateAndRetire(cluster)
      await cluster.expectReadable(newKey)
    }, false),
  )

  it(
    'admits a witness, which holds no key',
    onRing(async (cluster) => {
      const { admin } = cluster.admin
      const lost = cluster.followers[0]!
      lost.crash()
      cluster.files.set(cluster.leader.host.id, [oldKey, newKey])
      await admin.masterKey.rotate(newKey, { wait: false })
      await admin.meta.remove(lost.host.id, { force: true })
      const config = { ...metaConfig('m4', ['m1', 'm2', 'm3', 'm4']), witness: true }
      const witness = new MetaHost(cluster, config, times, {})
      witness.start()
      await admin.meta.add('m4', witness.address)
      for (const { host } of cluster.metas) cluster.files.set(host.id, [oldKey, newKey])
      await rotateAndRetire(cluster)
      await cluster.expectReadable(newKey)
    }, false),
  )

  it(
    'admits only a member with the new key, which needs no older one',
    onRing(async (cluster) => {
      const { admin } = cluster.admin
      const added = new MetaHost(cluster, metaConfig('m4', ['m1', 'm2', 'm3', 'm4']), times, {})
      added.start()
      const add = (): Promise<unknown> => admin.meta.add('m4', added.address)
      cluster.files.set(cluster.leader.host.id, [oldKey, newKey])
      await admin.masterKey.rotate(newKey, { wait: false })
      await assert.rejects(add(), /lacks the new master key/)
      for (const { host } of cluster.metas) cluster.files.set(host.id, [oldKey, newKey])
      await admin.masterKey.rotate(newKey)
      await assert.rejects(add(), new RegExp(`cluster's has ${checkOf(newKey)}`))
      added.crash()
      cluster.files.set('m4', [newKey])
      added.start()
      await add()
      await admin.meta.transfer('m4')
      expect(await (await cluster.admin.get(bucket, 'locked')).text()).to.equal('current')
    }, false),
  )

  it(
    'refuses a malformed key, an earlier key, and a key that the state does not name',
    onRing(async (cluster) => {
      const { masterKey } = cluster.admin.admin
      await assert.rejects(masterKey.rotate(new Uint8Array(16)), { code: 'INVALID_ARGUMENT' })
      const { net } = cluster.process({ tls: true, node: identityOf('meta', 'm1') })
      const [{ address }, limit] = [cluster.leader, { timeoutMs: 1000 }]
      const mismatch = net.call(address, metaCalls.rotateMasterKey, { check: checkOf(keyOf(3)), key: newKey }, limit)
      await assert.rejects(mismatch, { code: 'INVALID_ARGUMENT' })
      for (const check of [oldKey, newKey].map(checkOf)) {
        await net.call(address, raftMethods.offerMasterKey, { from: 'm1', check, key: newKey }, limit)
      }
      expect(cluster.files.size).to.equal(0)
      expect(await masterKey.rotate(oldKey)).to.include({ phase: 'idle', rotatedMs: null })
      await rotateAndRetire(cluster)
      await assert.rejects(masterKey.rotate(oldKey), /was the master key before/)
    }),
  )
})

describe('the rewrap scan', () => {
  it(
    'moves every record, also of locked versions, and changes no time or ETag (identity rule 11)',
    onRing(async (cluster) => {
      const { admin } = cluster
      const look = (): Promise<unknown> =>
        Promise.all([
          admin.listVersions(bucket),
          admin.head(bucket, 'locked'),
          admin.uploads.list(bucket),
          admin.access.keys.list(),
        ])
      const before = await look()
      // Two versions, an upload, an access key, a job's secret and the CA's key.
      expect(await admin.admin.masterKey.rotate(newKey)).to.include({ rewrapped: 6 })
      expect((await admin.admin.masterKey.rotate(keyOf(3))).olderChecks).to.eql([newKey, oldKey].map(checkOf))
      await admin.admin.masterKey.retire()
      await cluster.restartWith(keyOf(3))
      expect(await look()).to.eql(before)
      await cluster.expectReadable(keyOf(3))
    }),
  )

  it(
    'keeps the ids of versions from another store',
    onRing(async (cluster) => {
      const { admin } = cluster
      const terms = {
        id: 'ab'.repeat(16),
        side: 1,
        role: 'replica',
        prefix: 'moved',
        twoWay: false,
        peer: 'old',
      } as const
      await admin.replica.pair(bucket, terms)
      const session = await admin.replica.open(bucket, { id: terms.id, generation: 1 })
      for (const versionId of ['0d3c7c5e-0a54-4a0e-9d0b-6f1f0a9f3b11', '3/L4kqtJl40Nr8X8+rmSp.d_']) {
        const place = { key: 'moved', versionId, isForeign: true, sequence: 1024, modifiedMs: 1, updated: 0 }
        const content = { size: versionId.length, etag: '', s3Etag: terms.id, isDeleteMarker: false, isEncrypted: true }
        await session.put({ version: { ...place, ...content }, contentType: '', metadata: {} }, utf8(versionId))
        cluster.stored.push({ key: 'moved', versionId, text: versionId })
      }
      await rotateAndRetire(cluster)
      await cluster.restartWith(newKey)
      await cluster.expectReadable(newKey)
    }),
  )

  it(
    'fails no request, and no storage node refuses a capability',
    onRing(async (cluster) => {
      await cluster.pad(600)
      const refusals = cluster.refusals().length
      const upload = await cluster.admin.uploads.create(bucket, 'late')
      const stopLoad = cluster.load(0)
      const rotated = cluster.admin.admin.masterKey.rotate(newKey)
      await cluster.until(() => cluster.access.ring?.isRewrapping === true)
      await Promise.all([
        cluster.admin.uploads.putPart(upload, 1, 'ahead of the scan'),
        cluster.admin.copy({ bucket, key: 'locked' }, { bucket, key: 'a' }),
      ])
      const { cursor } = decode(rewrapRecord, cluster.peek(rewrapKey)!)
      expect(cursor[0] ?? 0, 'they did not wait for the scan').to.be.below('o'.charCodeAt(0))
      await rotated
      await stopLoad()
      expect(cluster.refusals().slice(refusals)).to.eql([])
    }),
  )

  const movesVersion = async (cluster: RingCluster): Promise<void> => {
    await cluster.pad(1100)
    const rotated = rotateAndRetire(cluster)
    await cluster.until(() => {
      const value = cluster.peek(rewrapKey)
      return value !== undefined && decode(rewrapRecord, value).cursor[0] === 'o'.charCodeAt(0)
    })
    await cluster.put('locked', '')
    await rotated
    await cluster.expectReadable(newKey)
  }

  it('finds a version that has moved behind its cursor (identity rule 12)', onRing(movesVersion))

  it(
    'finds it in a snapshot if the leader sees cluster version 4',
    onRing(async (cluster) => {
      const { prototype } = LeaderContext
      const original = Object.getOwnPropertyDescriptor(prototype, 'version')!
      Object.defineProperty(prototype, 'version', { get: () => 4 })
      await movesVersion(cluster).finally(() => Object.defineProperty(prototype, 'version', original))
      expect(cluster.peek(workKeys.rewrap())).to.equal(undefined)
    }),
  )

  for (const [passes, title] of [
    [1, 'needs no second pass'],
    [2, 'knows that a version has moved'],
  ] as const) {
    it(
      `is continued by the next leader, which ${title} (scale rule 10)`,
      onRing(async (cluster) => {
        await cluster.pad(800)
        const rotated = rotateAndRetire(cluster)
        const cursor = (): Uint8Array => decode(rewrapRecord, cluster.peek(rewrapKey)!).cursor
        await cluster.until(() => cluster.peek(rewrapKey) !== undefined && cursor()[0] === 'o'.charCodeAt(0))
        const [{ progress }] = await Promise.all([
          cluster.admin.admin.masterKey.status(),
          passes === 2 && cluster.put('locked', ''),
        ])
        expect(progress).to.include({ work: 'key rotation', subject: 'pass 1' })
        expect(progress?.secondsLeft).to.be.above(0)
        expect(cluster.access.ring?.isRewrapping).to.equal(true)
        cluster.leader.crash()
        await rotated
        // Only a new number resets the cursor.
        expect(decode(rewrapPassRecord, cluster.peek(workKeys.rewrap())!).number).to.equal(passes)
        await cluster.expectReadable(newKey)
      }),
    )
  }
})

describe('an older master key', () => {
  it(
    "leaves handles that open their own object's manifest, and no other (identity rule 12)",
    onRing(async (cluster) => {
      await cluster.put('other', 'text')
      const { net } = cluster.process({ tls: true, credentials: cluster.ann })
      const [{ address }, limit] = [cluster.leader, { timeoutMs: 1000 }]
      const { manifest } = await net.call(
        address,
        metaCalls.openObject,
        { bucket, key: 'locked', canDecrypt: true },
        limit,
      )
      await rotateAndRetire(cluster)
      await net.call(address, metaCalls.manifestPage, { manifest }, limit)
      const renamed = net.call(
        address,
        metaCalls.manifestPage,
        { manifest: manifest.replace(/locked$/, 'other') },
        limit,
      )
      await assert.rejects(renamed, { code: 'PERMISSION_DENIED' })
    }),
  )

  it(
    'keeps temporary keys valid until it is retired, and a download beyond that (identity rule 12)',
    onRing(async (cluster) => {
      const { masterKey } = cluster.admin.admin
      const ann = cluster.client({ tls: true, credentials: cluster.ann })
      const temporary = cluster.client({ tls: true, credentials: await ann.access.assumeRole() })
      const text = 'x'.repeat(40 * chunkBytes)
      await cluster.put('large', text)
      const download = await ann.get(bucket, 'large')
      await masterKey.rotate(newKey)
      await temporary.head(bucket, 'locked')
      await masterKey.retire()
      await cluster.sleep(1000)
      await assert.rejects(temporary.head(bucket, 'locked'), { code: 'UNAUTHENTICATED' })
      expect((await download.text()) === text).to.equal(true)
      expect(cluster.refusals(), 'the old capability').to.include('UNAUTHENTICATED')
    }),
  )

  it(
    'is retired once its temporary keys have expired',
    onRing(async (cluster) => {
      const { retireMs, rotatedMs } = await cluster.admin.admin.masterKey.rotate(newKey)
      expect(retireMs).to.equal(rotatedMs! + olderKeyKeptMs)
      for (const { host } of [...cluster.metas, ...cluster.storages]) host.wallOffsetMs += olderKeyKeptMs
      await cluster.restartWith(newKey)
      await cluster.until(() => cluster.access.ring?.retired.length === 1)
    }),
  )

  it(
    "is not retired because the leader's clock jumps ahead",
    onRing(async (cluster) => {
      await cluster.admin.admin.masterKey.rotate(newKey)
      cluster.leader.host.wallOffsetMs += 2 * olderKeyKeptMs
      await cluster.sleep(65_000)
      expect(cluster.access.ring?.older).to.have.length(1)
    }),
  )

  it(
    'leaves the ring when a lost key is replaced, and a later rotation still ends',
    onRing(async (cluster) => {
      const { masterKey } = cluster.admin.admin
      await masterKey.rotate(newKey)
      cluster.replacesMasterKey = checkOf(newKey)
      await cluster.restartWith(keyOf(3))
      expect(await masterKey.status()).to.deep.include({ check: checkOf(keyOf(3)), olderChecks: [] })
      await cluster.put('later', 'text')
      expect(await masterKey.rotate(keyOf(4))).to.include({ rewrapped: 1 })
      await assert.rejects(cluster.admin.get(bucket, 'locked'), {
        code: 'DATA_LOST',
        message: new RegExp(checkOf(newKey)),
      })
    }),
  )

  it(
    'opens its objects again if it was replaced, is found, and is rotated to',
    onRing(async (cluster) => {
      cluster.replacesMasterKey = checkOf(oldKey)
      await cluster.restartWith(newKey)
      await cluster.put('later', 'text')
      await cluster.admin.admin.masterKey.rotate(oldKey)
      await cluster.admin.admin.masterKey.retire()
      await cluster.expectReadable(oldKey)
    }),
  )
})
