/** Restores from an off-site copy in virtual time, and what `verify` says about them. */

import { expect } from 'chai'
import { repairRule } from '../../../src/replication/admin/verify.ts'
import { withSource } from '../../../src/replication/migration/admin/operator.ts'
import { addOffsiteRule } from '../../../src/replication/offsite/add.ts'
import { Destination } from '../../../src/replication/offsite/destination.ts'
import { readForTrial, Sample } from '../../../src/replication/offsite/trial-read.ts'
import { type VerifyOptions, verifyOffsiteRule } from '../../../src/replication/offsite/verify.ts'
import { ruleName, specOf } from '../../../src/replication/rule/rule.ts'
import { versionsIn } from '../../../src/sim/migration/oracle.ts'
import type { MemoryRequest } from '../../../src/sim/s3/answers.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { finishMigration } from '../../../src/replication/migration/admin/finish.ts'
import { ignore } from '../../sim/living.ts'
import { collected } from '../../support/peers/client.ts'
import { denied, failureOf, isRead, onRig, type Rig } from '../migration/rig.ts'
import { checkRoundTrip, firstSeed, objectsOf } from './round-trip.ts'

const bucket = 'photos'
const encrypted = { 'x-amz-server-side-encryption': 'AES256' }
/** As release 0.4 wrote it, for four bytes. */
const oldOrigin = { 'x-amz-meta-holdfast-origin': `1/1000/4/null/${'1'.repeat(32)}` }

/** Returns the warnings. */
async function addRule({ store, s3: far, operator }: Rig, prefix = ''): Promise<string> {
  const warnings: string[] = []
  await store.buckets.create(bucket)
  const s3 = { origin: far.origin, bucket: 'source', prefix, allowsUnencrypted: true, copiesTags: true }
  const rule = {
    source: { store, bucket },
    s3,
    credentials: far.credentials,
    prefix: '',
    deletes: true,
    bytesPerSecond: 0,
  }
  await addOffsiteRule(
    { ...rule, allowsExisting: true, onWarning: (text) => warnings.push(text) },
    operator.env,
    operator.signal,
  )
  return warnings.join('\n')
}

async function verify({ store, s3, operator: { env, signal } }: Rig, options: VerifyOptions = {}): Promise<string[]> {
  const [operator, found] = [{ store, signal, clock: env.clock }, [] as string[]]
  const job = await store.admin.jobs.get(ruleName(bucket))
  if (options.repair) await repairRule(operator, job, false)
  const destination = new Destination(env, specOf(job).s3!, '', { credentials: s3.credentials })
  await verifyOffsiteRule(operator, job, destination, ({ key }) => found.push(key), options)
  return found.sort()
}

async function write(rig: Rig, keys: readonly string[], text = 'good'): Promise<void> {
  for (const key of keys) await rig.store.put(bucket, key, text)
  await rig.sleep(3000)
}

/** The far bucket also locks, encrypts and classifies each object. */
function giveSettings(rig: Rig): void {
  const { source } = rig
  rig.enableLocks('<Rule><DefaultRetention><Mode>COMPLIANCE</Mode><Days>9</Days></DefaultRetention></Rule>')
  source.settings.set(
    'lifecycle',
    '<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>365</Days></Expiration></Rule></LifecycleConfiguration>',
  )
  source.settings.set('tagging', '<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>')
  const put = source.put.bind(source)
  const added = { ...encrypted, 'x-amz-storage-class': 'STANDARD_IA' }
  source.put = (key, body, fields) =>
    put(key, body, { ...fields, headers: { ...fields?.headers, ...added }, legalHold: true })
}

/** The rights that a rule needs, as AWS judges them. */
function isBeyondRule({ key, query }: MemoryRequest): boolean {
  if (key === '') return !query.has('list-type')
  return ['versionId', 'retention', 'legal-hold', 'attributes'].some((name) => query.has(name))
}

describe('a restore from an off-site copy', () => {
  for (let seed = firstSeed; seed < firstSeed + 4; seed++) {
    it(
      `brings every object, and nothing of the far bucket (seed ${seed})`,
      onRig(async (rig) => {
        const random = new Seeded(seed)
        const prefix = random.pick(['', 'site/'])
        rig.s3.pageSize = random.pick([7, 1000])
        if (seed % 4 < 2) giveSettings(rig)
        else [rig.source.versioning, rig.s3.encrypts] = [random.pick([undefined, 'Suspended'] as const), false]
        if (seed % 2 === 0) rig.fault = (request) => (isBeyondRule(request) ? denied : undefined)
        expect(await addRule(rig, prefix)).to.match(
          [/^cannot tell/, /^$/, /^cannot tell/, /keeps no versions/][seed % 4]!,
        )
        const settle = async (): Promise<string[]> => {
          await rig.sleep(3000)
          return (await collected(rig.store.admin.jobs.notes(ruleName(bucket), 'parked'))).map(({ key }) => key)
        }
        const restore = async (into: string): Promise<void> => {
          await rig.pass({ bucket: into, source: { ...rig.route.source, prefix } })
          const { losses } = await finishMigration(rig.operator, into, { skipParked: false, onStatus: ignore })
          expect(losses.some(({ what }) => what.startsWith('older versions'))).to.equal(seed % 2 === 0)
        }
        await checkRoundTrip(
          {
            store: rig.store,
            bucket,
            keepsFolders: true,
            largeBytes: 70_000,
            settle,
            restore,
            verify: () => verify(rig),
          },
          random,
        )
      }),
    )
  }

  it(
    'brings the older versions of what was overwritten or deleted',
    onRig(async (rig) => {
      await addRule(rig)
      await write(rig, ['deleted', 'overwritten'])
      await rig.store.delete(bucket, 'deleted')
      await write(rig, ['overwritten'], 'bad')
      rig.source.delete('never')
      await rig.pass()
      await rig.finish()
      expect(await rig.keys()).to.equal('deleted deleted overwritten overwritten')
      const versions = await versionsIn(rig.store, rig.bucket)
      expect(versions.map(({ versionId }) => versionId.split('-')[0])).to.deep.equal([
        'restored',
        'null',
        'null',
        'restored',
      ])
      for (const { key, versionId } of [versions[0]!, versions[2]!]) {
        await rig.store.remove(rig.bucket, [{ key, versionId }])
        expect(await (await rig.store.get(rig.bucket, key)).text()).to.equal('good')
      }
    }),
  )

  it(
    'brings tags that are denied by version id, and metadata that must not reach the store',
    onRig(async (rig) => {
      rig.fault = ({ query }) => (query.has('tagging') && query.has('versionId') ? denied : undefined)
      await addRule(rig)
      await rig.store.put(bucket, 'tar', 'x', { tags: { a: 'b' }, metadata: { 'snowball-auto-extract': 'true' } })
      await rig.sleep(3000)
      expect(rig.source.objects()[0]!.headers).not.to.have.property('x-amz-meta-snowball-auto-extract')
      await rig.pass()
      await rig.finish()
      expect(await objectsOf(rig.store, rig.bucket)).to.deep.equal(await objectsOf(rig.store, bucket))
    }),
  )

  it(
    'takes no lock of other objects with --restore, also after another start',
    onRig(async (rig) => {
      giveSettings(rig)
      rig.put('other')
      await rig.pass({ source: { ...rig.route.source, restore: 'versions', isDeclaredCopy: true } })
      await rig.pass()
      await rig.finish()
      expect((await rig.store.buckets.get(rig.bucket)).config.objectLock).to.equal(undefined)
    }),
  )

  for (const [when, pageSize] of [
    ['at the start', 1000],
    ['during the pass', 1],
  ] as const) {
    it(
      `takes no settings, and only the locks of other objects, if it finds a copy of 0.4 among them ${when}`,
      onRig(async (rig) => {
        giveSettings(rig)
        rig.s3.pageSize = pageSize
        for (let at = 0; at < 25; at++) rig.put(`other${at}`, 'x', { modifiedMs: 5 })
        rig.put('z', 'copy', { headers: oldOrigin })
        await rig.pass()
        const { settings, proof } = await rig.finish()
        expect([settings, proof.tally.locked, proof.tally.versions]).to.deep.equal([[], 25, 26])
        expect(await rig.store.head(rig.bucket, 'z')).to.include({ modifiedMs: 1000, encryption: 'cluster' })
        const { config } = await rig.store.buckets.get(rig.bucket)
        expect([config.lifecycle, config.objectLock]).to.deep.equal([undefined, {}])
        expect(
          [await rig.store.head(rig.bucket, 'other1'), await rig.store.head(rig.bucket, 'z')].map(
            ({ legalHold }) => legalHold === true,
          ),
        ).to.deep.equal([true, false])
      }),
    )
  }

  it(
    'is an ordinary migration with --no-restore, also after another start',
    onRig(async (rig) => {
      giveSettings(rig)
      rig.put('z', 'copy', { headers: oldOrigin })
      await rig.pass({ source: { ...rig.route.source, restore: 'no' } })
      await rig.pass()
      const { settings, proof } = await rig.finish()
      expect(settings).to.include('lifecycle')
      expect(proof.tally.locked).to.equal(1)
    }),
  )

  it(
    'needs --restore for an empty copy whose settings are denied',
    onRig(async (rig) => {
      rig.fault = ({ query }) => (query.has('versioning') ? denied : undefined)
      expect(await failureOf(rig.pass())).to.match(/^PERMISSION_DENIED .*--restore/)
      await rig.pass({ source: { ...rig.route.source, restore: 'versions' } })
      expect((await rig.finish()).equal).to.equal(true)
    }),
  )

  it(
    'parks only the objects that fail, and verify names the same',
    onRig(async (rig) => {
      await addRule(rig)
      const bad = ['400', '403', '404', '412', 'unread']
      await write(rig, [...bad, 'good'])
      rig.fault = (request) => {
        const { key, query } = request
        if (Number(key) > 0 && !query.has('tagging')) return { kind: 'refuse', status: Number(key), code: '' }
        return query.has('tagging') || query.get('prefix') === '404' || (key === 'unread' && isRead(request))
          ? denied
          : undefined
      }
      expect([...new Set(await verify(rig))]).to.deep.equal(bad)
      expect(await rig.pass()).to.include({ copied: 1, parked: 5 })
      expect((await rig.finish(true)).losses.map(({ what }) => what)).to.include('tags, if there are any')
    }),
  )
})

describe('verify of an off-site copy', () => {
  it(
    'samples the later versions, and compares the start of a large one',
    onRig(async (rig) => {
      await addRule(rig)
      await write(rig, ['large'], 'x'.repeat(70_000))
      await withSource(rig.operator, rig.route, async (open) => {
        const parts = { source: open({ restore: 'versions' }), crypto: rig.operator.env.crypto }
        const [entry, sample] = [(await collected(parts.source.entries()))[0]!, new Sample()]
        const extents = Array.from({ length: 2000 }, () => sample.extentOf({ ...entry, size: 2 ** 30 }))
        expect(extents.filter((extent) => extent === 'start')).to.have.length(1010)
        const original = await rig.store.replica.current(bucket, 'large')
        expect(await readForTrial(parts, entry, 'start', original)).to.equal(undefined)
        rig.source.objects()[0]!.bytes[9] = 0
        expect(await readForTrial(parts, entry, 'start', original)).to.equal('its bytes differ')
      })
    }),
  )

  it(
    'finds and repairs damage that a HEAD of the origin does not show',
    onRig(async (rig) => {
      await addRule(rig)
      await write(rig, ['good', 'headers', 'replaced', 'rotten'])
      const [, headers, replaced, rotten] = rig.source.objects()
      rig.put('headers', 'good', { headers: { ...headers!.headers, 'cache-control': 'public' } })
      rig.put('replaced', 'evil', { headers: { ...replaced!.headers, ...encrypted } })
      rotten!.bytes.fill(0)
      expect(await verify(rig)).to.deep.equal(['headers', 'replaced', 'rotten'])
      expect(await verify(rig, { repair: true })).to.deep.equal([])
      await rig.pass()
      await rig.finish()
      expect(await objectsOf(rig.store, rig.bucket)).to.deep.equal(await objectsOf(rig.store, bucket))
    }),
  )

  it(
    'reports a copy that the listing hides and a damaged older version, but no copy that arrives late',
    onRig(async (rig) => {
      await addRule(rig)
      await write(rig, ['hidden', 'late', 'old'])
      await write(rig, ['old'], 'new')
      rig.source.versionsOf('old')[1]!.bytes.fill(0)
      const versions = rig.source.versions()
      // The first HEAD is that of the comparison by key.
      let heads = 0
      rig.fault = ({ key }) => void (heads += Number(key === 'late'))
      const isListed = (key: string): boolean => key !== 'hidden' && (key !== 'late' || heads > 1)
      rig.source.versions = () => versions.filter(({ key }) => isListed(key))
      expect(await verify(rig)).to.deep.equal(['hidden', 'old'])
    }),
  )
})
