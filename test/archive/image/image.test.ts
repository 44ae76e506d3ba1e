/** The records of a point, and the state that they give. */

import { readFileSync } from 'node:fs'
import { expect } from 'chai'
import * as fc from 'fast-check'
import { affectedObjects } from '../../../src/archive/image/affected.ts'
import { joined, Marks } from '../../../src/archive/image/marks.ts'
import { treatmentOf } from '../../../src/archive/image/prefixes.ts'
import { volumeText } from '../../../src/archive/image/records.ts'
import { Spool, SpoolFiles } from '../../../src/archive/image/spool.ts'
import { toHex, utf8 } from '../../../src/base/bytes.ts'
import { feedHead, feedKeys } from '../../../src/core/meta/feed/schema.ts'
import { jobKeys, jobSettingsRecord, jobTableRecord } from '../../../src/core/meta/jobs/schema.ts'
import { keyParts, keys } from '../../../src/core/meta/schema/keys.ts'
import { pairingKey, pairingRecord } from '../../../src/core/meta/schema/pairing-records.ts'
import { bucketRecord, objectRecord } from '../../../src/core/meta/schema/records.ts'
import { bucketErasureRecord, erasureKeys } from '../../../src/core/meta/stripes/schema.ts'
import { timeKey, timeRecord } from '../../../src/core/meta/time/schema.ts'
import { MemoryScratch } from '../../../src/sim/archive/fakes.ts'
import { simHasher } from '../../../src/sim/world/sinks.ts'
import { checkInvariants, chunksOf } from '../../core/meta/invariants.ts'
import { Uploader } from '../../core/meta/uploads/kit.ts'
import { play, step } from '../../core/meta/walker.ts'
import { id, nameOfKey, rootOf, World } from '../../core/meta/world.ts'
import { onSite } from '../../sdk/apply/kit.ts'
import { all, backupOf, each, load, take, type Taken } from './kit.ts'

function rowsOf({ records }: Taken, letters: string): string[] {
  return records.flatMap(({ key, value }) =>
    letters.includes(nameOfKey(key)[0]!) ? `${toHex(key)} ${toHex(value)}` : [],
  )
}

describe('the image of a point', () => {
  it('classifies every documented prefix, and refuses others', () => {
    const page = readFileSync(new URL('../../../../docs/formats/meta-state.md', import.meta.url), 'utf8')
    const cells = page.split('\n## ')[0]!.match(/^\| `[^|]+/gm) ?? []
    const prefixes = cells.flatMap((cell) => cell.split('`').filter((_, i) => i % 2 === 1))
    expect(prefixes.length).to.be.above(90)
    for (const prefix of prefixes)
      expect(() => treatmentOf(utf8(prefix === 'f' ? 'f\0' : prefix)), prefix).not.to.throw()
    for (const prefix of ['}', '1~', 'C~']) expect(() => treatmentOf(utf8(prefix))).to.throw('unknown record')
  })

  it('gives a valid state with the same objects after any commands', async () => {
    const property = fc.property(fc.array(step, { minLength: 30, maxLength: 80 }), async (steps) => {
      const world = play(World.founded(4, 5), steps)
      const taken = await take(backupOf(world))
      const loaded = await load(taken)
      checkInvariants(loaded)
      for (const [name, value] of world.map) if (name[0] === 'o') expect(loaded.map.get(name)).to.eql(value)
      for (const [chunk, { pinned }] of chunksOf(world)) if (pinned) expect(loaded.chunk(chunk).pinned).to.equal(true)
      for (const letter of 'nkidstgluwq') expect(loaded.count(letter), letter).to.equal(0)
      expect(loaded.cluster()).to.eql(world.cluster())
      // The loaded state has other replicas and targets.
      expect(rowsOf(await take(backupOf(loaded)), 'Abcmop')).to.eql(rowsOf(taken, 'Abcmop'))
      checkInvariants(await load(await take(backupOf(world), ['photos'])))
    })
    await fc.assert(property, { seed: 70, numRuns: 40 })
  })

  it('archive rule 4: has no parity, does not change with a seal, and lowers the replica limit', async () => {
    const { world, lease } = new Uploader()
    const on = (disk: number) => ({ disk, generation: world.disk(disk).generation })
    world.register('n4', [id(0xd4)])
    for (const disk of [1, 2, 3, 4]) world.ok({ kind: 'reconciled', ...on(disk) })
    const policy = [{ k: 2, m: 2, afterMs: 0 }]
    world.ok({ kind: 'setErasure', bucket: 'photos', policy })
    const chunks = [1, 2].map((i) => ({ ...world.acked(lease + i, [1, 2, 3]), length: 1000 }))
    world.ok({ kind: 'commit', commitId: id(7), lease, operations: [world.put('cat', chunks, { size: 2000 })] })
    const before = await take(backupOf(world))
    const data = [1, 2].map((i) => ({ id: lease + i, part: 0, page: 0, ...on(i) }))
    const parity = [3, 4].map((i) => ({ id: lease + i, root: rootOf(i), ...on(i) }))
    world.ok({ kind: 'sealStripe', bucket: 1, manifest: world.object('cat')!.manifest, lease, zones: 1, data, parity })
    const after = await take(backupOf(world))
    expect(after.records).to.eql(before.records)
    const loaded = await load(after)
    checkInvariants(loaded)
    expect(loaded.chunk(lease + 1)).to.include({ copies: 1, requested: 3, awaitsRefill: true })
    expect(loaded.count('3')).to.equal(2)
    expect(loaded.get(erasureKeys.bucket(1), bucketErasureRecord)).to.deep.include({ policy, stripes: 0 })
  })

  it(
    'leaves out a bucket, keeps what another shares with it, and names the users of chunks',
    onSite(
      async ({ store }) => {
        await store.buckets.create('cache', { config: { versioning: 'Enabled' } })
        await store.buckets.configure('photos', { versioning: 'Enabled' })
        for (const bucket of ['photos', 'cache']) {
          for (const text of ['old', 'new']) await store.put(bucket, `${bucket}-own`, text)
          for (const key of ['parts', 'open']) {
            const upload = await store.uploads.create(bucket, key)
            const part = await store.uploads.putPart(upload, 1, 'one', { md5: true })
            await store.uploads.putPart(upload, 70, 'two')
            if (key === 'parts') await store.uploads.complete(upload, [part])
          }
        }
        await store.copy({ bucket: 'cache', key: 'parts' }, { bucket: 'photos', key: 'shared' })
        checkInvariants(await load(await take(store)))
        const taken = await take(store, ['cache'])
        const loaded = await load(taken)
        checkInvariants(loaded)
        expect(taken.head).to.include({ objects: 4, chunks: 6, bytes: 18 })
        expect([...loaded.map.keys()].join())
          .to.contain('Bcache')
          .and.not.contain('cache-own')
        const ids = [...chunksOf(loaded).keys()]
        const { names } = await affectedObjects(taken.table, ids)
        expect(names.map(({ key }) => key)).to.eql(['parts', 'photos-own', 'shared', 'photos-own', 'open'])
        expect(await affectedObjects(taken.table, ids.slice(0, 1))).to.eql({ count: 1, names: [names[3]] })
      },
      { storages: 3 },
    ),
  )

  it(
    'archive rule 8: loads with jobs paused, expiry held, locks kept and volumes detached',
    onSite(
      async ({ store }) => {
        await store.buckets.create('cache')
        await store.buckets.configure('photos', { versioning: 'Enabled', objectLock: {} })
        const job = { target: 'there', spec: '{}', state: '{}', flows: [] }
        await store.admin.jobs.create({ ...job, kind: 'archive', name: 'main', bucket: '' })
        for (const bucket of ['photos', 'cache']) {
          await store.replica.pair(bucket, {
            id: id(1),
            side: 0,
            role: 'primary',
            prefix: '',
            twoWay: false,
            peer: 'b',
          })
          await store.admin.jobs.create({ ...job, kind: 'replication', name: bucket, bucket })
        }
        await store.put('photos', 'held', '', { legalHold: true })
        await store.volumes.create('vm', { size: 4096 })
        await store.volumes.open('vm')
        const taken = await take(store, ['cache'])
        const loaded = await load(taken)
        const jobs = loaded.get(jobKeys.table(), jobTableRecord)!.jobs
        expect(jobs.map(({ name }) => name)).to.eql(['photos'])
        expect(loaded.get(jobKeys.settings(jobs[0]!.number), jobSettingsRecord)).to.include({ paused: true })
        expect([1, 2].map((bucket) => loaded.get(pairingKey(bucket), pairingRecord)?.pairing?.peer)).to.eql([
          'b',
          undefined,
        ])
        expect(loaded.get(timeKey, timeRecord)).to.include({ heldAtMs: taken.head.timeMs, isDisputed: true })
        expect(loaded.object('held')?.attributes).to.include({ legalHold: true })
        const feed = loaded.get(feedKeys.head(1), feedHead)!
        expect([feed.stored, feed.first, loaded.count('f\x01')]).to.eql([feed.end, feed.end, 0])
        const volumes = loaded.get(keys.bucket('.volumes'), bucketRecord)!.number
        expect(volumeText(loaded.get(keys.object(volumes, 'vm/head'), objectRecord)!)).to.contain('"attachment":null')
        expect((await load(taken, true)).count('J'), 'jobs of a rehearsal').to.equal(0)
      },
      { storages: 3 },
    ),
  )

  it('counts references across merged runs, and detects damaged scratch files', async () => {
    const scratch = new MemoryScratch()
    const files = new SpoolFiles(simHasher, scratch, new AbortController().signal)
    const records = Array.from({ length: 3000 }, (_, i) => ({ key: keys.chunk(i), value: new Uint8Array(300) }))
    const marks = new Marks(files)
    const divisors = Array.from({ length: 25 }, (_, i) => i + 2)
    for (const divisor of divisors) {
      await marks.collect(each([records.toReversed()]), ({ key }, mark) => {
        if (keyParts.chunk(key) % divisor === 0) mark(key, 1)
      })
    }
    const spool = await Spool.of(files, each([records]))
    const counts: number[] = []
    await all(joined(spool, [marks], (_record, references) => void counts.push(references)))
    expect(counts).to.eql(records.map((_, i) => divisors.filter((divisor) => i % divisor === 0).length))
    for (const file of scratch.stored.values()) file[100]! ^= 1
    expect(await all(spool).catch((error: unknown) => error)).to.include({ code: 'CORRUPT' })
  })
})
