/** Off-site copies in the simulated store with the profiles of GCS, R2 and B2. */

import { expect } from 'chai'
import { finishMigration } from '../../../src/replication/migration/admin/finish.ts'
import { addOffsiteRule } from '../../../src/replication/offsite/add.ts'
import { Destination } from '../../../src/replication/offsite/destination.ts'
import { verifyOffsiteRule } from '../../../src/replication/offsite/verify.ts'
import { ruleName } from '../../../src/replication/rule/rule.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { ignore } from '../../sim/living.ts'
import { clouds, playCloud } from '../../support/clouds.ts'
import { collected } from '../../support/peers/client.ts'
import { failureOf, onRig, type Rig } from '../migration/rig.ts'
import { checkRoundTrip, firstSeed, type Trip } from './round-trip.ts'

/** Adds a rule with the default options and `--deletes`. */
async function tripOf(rig: Rig, bucket: string): Promise<Trip> {
  const { store, env, signal } = rig.operator
  const { origin, credentials } = rig.s3
  const s3 = { origin, bucket: 'source', prefix: 'site/', allowsUnencrypted: false, copiesTags: true }
  const settings = { prefix: '', deletes: true, bytesPerSecond: 0, allowsExisting: false, onWarning: ignore }
  const job = await addOffsiteRule({ source: { store, bucket }, s3, credentials, ...settings }, env, signal)
  return {
    store,
    bucket,
    keepsFolders: true,
    largeBytes: 70_000,
    async settle() {
      await rig.sleep(3000)
      return (await collected(store.admin.jobs.notes(ruleName(bucket), 'parked'))).map(({ key }) => key)
    },
    async verify() {
      const found: string[] = []
      const destination = new Destination(env, s3, '', { credentials })
      await verifyOffsiteRule({ store, signal, clock: env.clock }, job, destination, ({ key }) => found.push(key))
      return found
    },
    async restore(into) {
      await rig.pass({ bucket: into, source: { ...rig.route.source, prefix: s3.prefix } })
      await finishMigration(rig.operator, into, { skipParked: false, onStatus: ignore })
    },
  }
}

describe('an off-site copy in a cloud service', () => {
  for (const [at, [name, cloud]] of Object.entries(clouds).entries()) {
    it(
      `restores tags, encryption and compressed objects: ${name} (seed ${firstSeed + at})`,
      onRig(async (rig) => {
        playCloud(rig.s3, rig.source, cloud)
        rig.s3.pageSize = 7
        await rig.store.buckets.create('photos')
        const trip = await tripOf(rig, 'photos')
        await rig.store.put('photos', 'page', 'compressed', { headers: { 'content-encoding': 'gzip' } })
        for (const key of ['retagged', 'untagged']) await rig.store.put('photos', key, key, { tags: { a: 'b' } })
        await trip.settle()
        for (const key of ['page', 'retagged']) await rig.store.update('photos', key, { tags: { 'a:/ü': '' } })
        await rig.store.update('photos', 'untagged', { tags: {} })
        await checkRoundTrip(trip, new Seeded(firstSeed + at))
      }),
    )
  }

  it(
    'verifies the copy of a migrated object whose ETag only looks like an MD5',
    onRig(async (rig) => {
      playCloud(rig.s3, rig.source, clouds['GCS without versioning'])
      rig.put('composed', 'text', { etag: 'a'.repeat(32), headers: { 'x-goog-component-count': '2' } })
      await rig.pass()
      await rig.finish()
      const trip = await tripOf(rig, rig.bucket)
      expect([await trip.settle(), await trip.verify()]).to.deep.equal([[], []])
    }),
  )

  it(
    'does not take a store behind Cloudflare for one that encrypts',
    onRig(async (rig) => {
      rig.s3.encrypts = false
      rig.s3.profile = (request, { plain }) => {
        const answer = plain(request)
        return { ...answer, headers: { ...answer.headers, server: 'cloudflare' } }
      }
      await rig.store.buckets.create('photos', { config: { encryption: 'cluster' } })
      expect(await failureOf(tripOf(rig, 'photos'))).to.include('does not encrypt')
    }),
  )
})
