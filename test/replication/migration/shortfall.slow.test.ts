/** A finished migration counts all that it has left behind, and allows no origin that its source did not. */

import { expect } from 'chai'
import { utf8 } from '../../../src/base/bytes.ts'
import { isWhole, shortfallOf } from '../../../src/core/migration/shortfall.ts'
import { emptyTally } from '../../../src/model/replication/migration.ts'
import { cancelMigration } from '../../../src/replication/migration/admin/finish.ts'
import { leftBehind } from '../../../src/replication/migration/admin/left-behind.ts'
import { mustMigration } from '../../../src/replication/migration/admin/operator.ts'
import { denied, isRead, onRig, type Rig } from './rig.ts'

const own = 'https://app.example'

/** `admin` has the documents of MinIO's admin routes that the key may read. */
function playMinio(rig: Rig, allows: RegExp, admin: Record<string, object> = {}): void {
  rig.s3.createBucket('minio')
  rig.s3.profile = (request, { plain }) => {
    const document = request.bucket === 'minio' ? admin[request.key.replace('admin/v3/', '')] : undefined
    const answer = document ? { status: 200, headers: {}, body: utf8(JSON.stringify(document)) } : plain(request)
    const { origin = '' } = request.headers
    const cors = allows.test(origin) && { 'access-control-allow-origin': origin }
    return { ...answer, headers: { ...answer.headers, server: 'MinIO', ...cors } }
  }
  rig.put('a')
}

const infoOf = (value: string) => ({ info: { servers: [{ minio_env_vars: { MINIO_API_CORS_ALLOW_ORIGIN: value } }] } })

async function originsOf({ store, bucket }: Rig): Promise<unknown[]> {
  const { config, allowsAllOrigins = false } = await store.buckets.get(bucket)
  return [config.minioCompatible, allowsAllOrigins, config.cors?.flatMap(({ origins }) => origins)]
}

describe('a migration: the origins of browsers', () => {
  it(
    'allows every origin if MinIO does',
    onRig(async (rig) => {
      playMinio(rig, /./)
      await rig.pass()
      expect((await rig.finish()).complete).to.equal(true)
      expect(await originsOf(rig)).to.eql([true, true, undefined])
    }),
  )

  it(
    'allows only the origins of MinIO from the start, whatever the default of the cluster',
    onRig(async (rig) => {
      playMinio(rig, /^https:\/\/(\w+\.)?app\.example$/, infoOf(`${own},https://*.app.example,https://blocked.example`))
      await rig.store.admin.defaults.set({ minioCompatible: true })
      await rig.pass()
      const wanted = [true, false, [own, 'https://*.app.example']]
      expect(await originsOf(rig)).to.eql(wanted)
      expect((await rig.finish()).complete).to.equal(true)
      expect(await originsOf(rig)).to.eql(wanted)
    }),
  )

  it(
    'allows none, and says so, if the key may not read them',
    onRig(async (rig) => {
      playMinio(rig, /^https:\/\/app\.example$/)
      expect(JSON.stringify((await rig.start()).losses)).to.include('--allow ORIGIN')
      expect(await rig.finish()).to.deep.include({ complete: false, equal: true })
      expect(await originsOf(rig)).to.eql([true, false, undefined])
    }),
  )
})

describe('a migration: what finish leaves behind', () => {
  it(
    'counts parked versions, and settings that are lost or unreadable',
    onRig(async (rig) => {
      playMinio(rig, /./, { 'get-bucket-quota': { quota: 0, size: 4096 } })
      rig.put('b')
      rig.fault = (request) =>
        (isRead(request) && request.key === 'b') || request.query.has('lifecycle') ? denied : undefined
      await rig.pass()
      const { complete, shortfall, losses } = await rig.finish(true)
      expect([complete, shortfall]).to.eql([false, { versions: 1, settings: 2, unlisted: 0, hasCoveredKeys: false }])
      expect(JSON.stringify(losses)).to.include(`quota set ${rig.bucket} --bytes 4096`)
    }),
  )

  it(
    'counts no quota that the operator has set again',
    onRig(async (rig) => {
      playMinio(rig, /./, { 'get-bucket-quota': { quota: 0, size: 4096 } })
      await rig.pass()
      await rig.operator.store.admin.quotas.set(rig.bucket, { bytesMax: 4096 })
      expect(await rig.finish()).to.deep.include({ complete: true })
    }),
  )

  it('counts what the source seems to hide, unless its count is declared wrong', () => {
    const count = { unit: 'keys', counted: 13, listed: 3, verdict: 'outdated' } as const
    const proof = { tally: emptyTally, evidence: { canHideKeys: true, count, warnings: [] } }
    expect(shortfallOf(proof, [], false).unlisted).to.equal(10)
    expect(isWhole(shortfallOf(proof, [], true))).to.equal(true)
    const covered = { ...proof, evidence: { ...proof.evidence, hasCoveredKeys: true } }
    expect(isWhole(shortfallOf(covered, [], true))).to.equal(false)
  })

  it(
    'does not take a bucket of the same name for a copy',
    onRig(async (rig) => {
      const { operator, route } = rig
      const other = rig.s3.createBucket('other')
      other.put('a', utf8('first'))
      await rig.pass({ bucket: 'other', source: { ...route.source, bucket: 'other' } })
      await cancelMigration(operator, 'other')
      await rig.pass({ isOfAll: true })
      const found = async () => leftBehind(operator, [await mustMigration(operator, rig.bucket)])
      expect((await found())[0]).to.include({ existsHere: true, hasArrived: true })
      other.put('b', utf8('later'))
      expect((await found())[0]).to.include({ existsHere: true, hasArrived: false })
    }),
  )
})
