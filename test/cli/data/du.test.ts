/** `du` on a simulated cluster with old versions and open uploads. */

import { expect } from 'chai'
import type { Usage } from '../../../src/cli/data/du/measure.ts'
import type { Store } from '../../../src/sdk/api/types.ts'
import type { StoredEntry } from '../../../src/sdk/usage/types.ts'
import { runHoldfast } from '../../support/command-line.ts'
import { runScript, type Terminal } from '../lost-replies/terminal.ts'

function onCluster(run: (t: Terminal) => Promise<void>, version?: number): () => Promise<string> {
  return () => runScript({ name: 'du', since: 2, run }, () => () => undefined, version)
}

async function fill({ near: { admin } }: Terminal): Promise<void> {
  await admin.buckets.configure('photos', { versioning: 'Enabled' })
  for (const [key, size] of [
    ['a/1', 10],
    ['a/1', 1],
    ['a', 20],
    ['a', 2],
    ['ab', 40],
    ['ab', 4],
    ['b/gone', 80],
  ] as const) {
    await admin.put('photos', key, 'x'.repeat(size))
  }
  await admin.delete('photos', 'b/gone')
  const upload = await admin.uploads.create('photos', 'a/open')
  for (const part of [1, 2]) await admin.uploads.putPart(upload, part, 'x'.repeat(100))
}

const lines = (text: string): string[] =>
  text
    .trim()
    .split('\n')
    .map((line) => line.trim().replace(/ +/g, ' '))
const whole = {
  bucket: 'photos',
  prefix: '',
  current: { count: 3, bytes: 7 },
  oldVersions: { count: 4, bytes: 150, deleteMarkers: 1 },
  openUploads: { count: 1, bytes: 200 },
}

describe('du', () => {
  it(
    'shows current objects, old versions and open uploads separately',
    onCluster(async (t) => {
      await fill(t)
      expect(JSON.parse(await t.show('du --json'))).to.deep.equal([{ ...whole, objects: 8, bytes: 357 }])
      expect(JSON.parse(await t.show('du photos --json'))).to.deep.equal({ ...whole, objects: 3, bytes: 7 })
      expect(lines(await t.show('du photos/a'))).to.deep.equal([
        '3 B 2 objects photos/a',
        '30 B 2 old versions photos/a',
        '200 B 1 open upload photos/a',
      ])
      const deleted = ['0 B 0 objects photos/b/', '80 B 1 old version photos/b/', '0 B 1 delete marker photos/b/']
      expect(lines(await t.show('du photos/b/'))).to.deep.equal(deleted)
      expect(lines(await t.show('du photos -d 1 --exclude open')).slice(0, 5)).to.deep.equal([
        '1 B 1 object photos/a/',
        '10 B 1 old version photos/a/',
        ...deleted,
      ])
      await t.show('du photos/none', { code: 3 })
    }),
  )

  it(
    'counts what a key with few rights may list, and names the missing rights',
    onCluster(async (t) => {
      await fill(t)
      const as = await t.near.admin.access.users.add('ann')
      await t.show('grant ann write photos/a/')
      const granted = JSON.parse(await t.show('du photos/a --json', { as })) as Usage
      expect(granted).to.deep.include({ bytes: 1, oldVersions: { count: 1, bytes: 10, deleteMarkers: 0 } })
      const policy = { Statement: { Effect: 'Allow', Action: 's3:ListBucket', Resource: 'arn:aws:s3:::photos' } }
      await t.show(`policy put list ${await t.file('policy', policy)}`)
      await t.show('policy attach list ann')
      const says = /old versions of photos are not counted: that needs s3:ListBucketVersions/
      expect(JSON.parse(await t.show('du photos --json', { as, says }))).to.include({
        bytes: 7,
        oldVersions: null,
        openUploads: null,
      })
      expect(lines(await t.show('du', { as, says }))).to.deep.equal(['357 B 8 stored versions photos/'])
    }),
  )

  it(
    'reads several pages, and does not count the overhead of old encrypted data as current',
    onCluster(async (t) => {
      const { admin } = t.near
      await admin.buckets.configure('photos', { versioning: 'Enabled', encryption: 'cluster' })
      await admin.put('photos', 'a', 'content')
      await admin.remove(
        'photos',
        Array.from({ length: 1000 }, (_, i) => ({ key: `a${i || ''}` })),
      )
      for (let i = 0; i < 33; i++) await admin.uploads.putPart(await admin.uploads.create('photos', 'b'), 1, 'x')
      expect((JSON.parse(await t.show('du --json')) as Usage[])[0]?.current).to.deep.equal({ count: 0, bytes: 0 })
      expect(JSON.parse(await t.show('du photos --json'))).to.deep.include({
        oldVersions: { count: 1, bytes: 7, deleteMarkers: 1000 },
        openUploads: { count: 33, bytes: 33 },
      })
    }),
  )

  it(
    'reads no current object for the overview',
    onCluster(async (t) => {
      await t.near.pad(1001)
      const calls: string[] = []
      const { out } = await runHoldfast(['du'], {
        connect: async () => t.connect(t.near, {}, (call) => void calls.push(call)),
      })
      expect(lines(out)).to.deep.equal(['0 B 1001 objects photos/'])
      expect(calls.filter((call) => /Objects|Versions/.test(call))).to.deep.equal(['listVersions'])
    }),
  )

  it(
    'works below cluster version 3',
    onCluster(async (t) => {
      await t.near.admin.put('photos', 'a', 'content')
      for (const line of ['du', 'du photos']) expect(lines(await t.show(line))).to.deep.equal(['7 B 1 object photos/'])
    }, 2),
  )

  it('limits the old versions that the overview reads', async () => {
    async function* versions(count: number): AsyncGenerator<StoredEntry> {
      for (let i = 0; i < count; i++) yield { kind: 'version', key: 'a', size: 0, storedSize: 0 }
    }
    const usage = { oldVersions: () => versions(1e8), openUploads: () => versions(0) }
    const buckets = { list: async () => [{ name: 'photos', objects: 1e8, bytes: 0 }] }
    const { out, err } = await runHoldfast(['du'], {
      connect: async () => ({ usage, buckets, close: async () => undefined }) as unknown as Store,
    })
    expect(out).to.include('100000000 stored versions')
    expect(err).to.include('run "holdfast du photos"')
  })
})
