/** A simulated secure cluster whose meta nodes have key files, and which holds every kind of sealed record. */

import { expect } from 'chai'
import { equalBytes } from '../../../src/base/bytes.ts'
import { decode } from '../../../src/base/schema.ts'
import { authorityRecord, machineKeys } from '../../../src/core/meta/machines/schema.ts'
import { accessDefault, type AccessRecord, accessRecord } from '../../../src/core/meta/schema/access-records.ts'
import { keys } from '../../../src/core/meta/schema/keys.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import { sealAuthority, unsealAuthority } from '../../../src/meta/enrollment/sealed-key.ts'
import { masterKeyCheck } from '../../../src/model/access/key-ring.ts'
import type { Credentials } from '../../../src/model/access/security.ts'
import type { Env } from '../../../src/ports/env.ts'
import type { MasterKeyStore } from '../../../src/ports/security/node-security.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { MetaHost } from '../../../src/sim/cluster/meta-host.ts'
import type { SimProcess } from '../../../src/sim/world/clock.ts'
import { identityOf, SecureCluster } from '../../storage/access/kit.ts'
import { newRule, rule } from '../jobs/site.ts'

export const keyOf = (byte: number): Uint8Array => new Uint8Array(32).fill(byte)
export const [oldKey, newKey] = [keyOf(0xa1), keyOf(0xb2)]
export const checkOf = (key: Uint8Array): string => masterKeyCheck(nodeCrypto, key)
export const bucket = 'photos'
const authority = { cert: 'the CA', key: 'its key' }

export class RingCluster extends SecureCluster {
  /** The keys in each meta node's files. Default: the old one. */
  readonly files = new Map<string, Uint8Array[]>()
  canStore = true
  replacesMasterKey: string | undefined
  admin!: Store
  ann!: Credentials
  /** Every version that was acknowledged. */
  readonly stored: { key: string; versionId: string | undefined; text: string }[] = []

  keysOf(id: string): Uint8Array[] {
    return this.files.get(id) ?? [oldKey]
  }

  override env(host: SimProcess): Env {
    const env = super.env(host)
    if (env.security?.masterKey === undefined) return env
    const read = (): Uint8Array[] => this.keysOf(host.id)
    const others = (key: Uint8Array): Uint8Array[] => read().filter((one) => !equalBytes(one, key))
    // A crash during the write loses it.
    const write = async (next: () => Uint8Array[]): Promise<void> => {
      await new Promise<void>((resolve) => void env.clock.after(5, resolve))
      this.files.set(host.id, next())
    }
    const store: MasterKeyStore = {
      add: (key) => write(() => (others(key).length < read().length ? read() : [...read(), key])),
      makeFirst: (key) => write(() => [key, ...others(key)]),
    }
    const masterKeyFiles = { read, store: this.canStore ? store : undefined }
    const { replacesMasterKey } = this
    return { ...env, security: { ...env.security, masterKey: read()[0], masterKeyFiles, replacesMasterKey } }
  }

  get leader(): MetaHost {
    return this.metas.find(({ node }) => node?.status().role === 'leader')!
  }

  get followers(): MetaHost[] {
    return this.metas.filter((meta) => meta !== this.leader)
  }

  peek(key: Uint8Array): Uint8Array | undefined {
    return this.leader?.node?.peek(key)
  }

  get access(): AccessRecord {
    const value = this.peek(keys.access())
    return value === undefined ? accessDefault : decode(accessRecord, value)
  }

  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await this.sleep(1)
  }

  /** Restarts all meta nodes, with only these keys. */
  async restartWith(...held: Uint8Array[]): Promise<void> {
    await this.sleep(2000)
    for (const meta of this.metas) {
      meta.crash()
      this.files.set(meta.host.id, held)
      meta.start()
    }
    await this.sleep(2000)
  }

  async put(key: string, text: string, legalHold = false): Promise<void> {
    const { versionId } = await this.admin.put(bucket, key, text, legalHold ? { legalHold } : {})
    this.stored.push({ key, versionId, text })
  }

  /** Empty objects that sort before all others, and so delay the scan. */
  async pad(count: number): Promise<void> {
    await Promise.all(Array.from({ length: count }, (_, i) => this.put(`a/${i}`, '')))
  }

  async fill(): Promise<void> {
    const { admin } = this
    await admin.buckets.configure(bucket, {
      versioning: 'Enabled',
      objectLock: {},
      encryption: 'cluster',
    })
    for (const text of ['older', 'current']) await this.put('locked', text, true)
    await admin.uploads.putPart(await admin.uploads.create(bucket, 'open'), 1, 'a part')
    this.ann = await admin.access.users.add('ann', { policies: ['readwrite'] })
    await admin.admin.jobs.create({ ...newRule, secret: 'of the rule' })
    const sealedKey = sealAuthority({ crypto: nodeCrypto, masterKey: oldKey }, new Uint8Array(12), authority)
    const fields = { cert: authority.cert, sealedKey, certificateMs: 60_000, adminKeyId: '', s3KeyId: '' }
    await this.leader.node!.propose({ kind: 'importAuthority', nowMs: 0, ...fields })
  }

  /** `masterKeys`: one of them must open the CA's key. */
  async expectReadable(...masterKeys: Uint8Array[]): Promise<void> {
    const { admin, ann } = this
    await Promise.all(
      this.stored.map(async ({ key, versionId, text }) => {
        expect(await (await admin.get(bucket, key, { versionId })).text(), key).to.equal(text)
      }),
    )
    for (const upload of (await admin.uploads.list(bucket, { prefix: 'open' })).entries) {
      await admin.uploads.get(upload)
    }
    const gateway = this.client({ tls: true, node: identityOf('gateway', 'g1') })
    expect((await gateway.access.gateway.signingKey(ann.accessKeyId)).secretAccessKey).to.equal(ann.secretAccessKey)
    expect(await admin.admin.jobs.secret(rule)).to.equal('of the rule')
    await gateway.close()
    const record = decode(authorityRecord, this.peek(machineKeys.authority())!)
    expect(
      unsealAuthority(
        masterKeys.map((masterKey) => ({ crypto: nodeCrypto, masterKey })),
        record,
      ),
    ).to.eql(authority)
  }

  /** Puts, copies, uploads and reads until the returned function is called. That rejects if a request has failed. */
  load(pauseMs: number): () => Promise<void> {
    const { admin, stored } = this
    const stop = new AbortController()
    const step = async (i: number): Promise<void> => {
      await this.put(`put/${i % 3}`, `text ${i}`)
      const source = stored[i % 2]!
      const copy = await admin.copy({ bucket, ...source }, { bucket, key: 'copy' })
      stored.push({ ...source, key: 'copy', versionId: copy.versionId })
      const upload = await admin.uploads.create(bucket, 'parts')
      const whole = await admin.uploads.complete(upload, [
        await admin.uploads.putPart(upload, 1, `part ${i}`, { md5: true }),
      ])
      stored.push({ key: 'parts', versionId: whole.versionId, text: `part ${i}` })
      expect(await (await admin.get(bucket, 'copy')).text()).to.equal(source.text)
    }
    const running = (async (): Promise<void> => {
      for (let i = 0; !stop.signal.aborted; i++) await step(i).then(() => this.sleep(pauseMs))
    })()
    running.catch(() => undefined)
    return () => {
      stop.abort()
      return running
    }
  }
}

/** A test body on a new cluster with three meta nodes. */
export function onRing(work: (cluster: RingCluster) => Promise<void>, canStore = true): () => Promise<void> {
  return async () => {
    const cluster = Object.assign(new RingCluster('required', 3), { canStore })
    cluster.admin = await cluster.start()
    await cluster.run(cluster.fill().then(() => work(cluster)))
  }
}
