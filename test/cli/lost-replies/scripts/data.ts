/** Commands on buckets, objects, chunks and volumes. */

import { expect } from 'chai'
import { limits } from '../../../../src/model/limits.ts'
import { chunkBytes } from '../../../storage/access/kit.ts'
import type { Script } from '../terminal.ts'

const objects: Script = {
  name: 'objects',
  since: 2,
  run: async (t) => {
    const file = await t.file('one', 'content')
    await t.change('mb docs')
    await t.change('mb docs', { code: 4 })
    await t.change(`put ${file} docs/a --if-absent`)
    await t.change(`put ${file} docs/a --if-absent`, { code: 4 })
    await t.change('cp docs/a docs/d/b --if-absent')
    await t.change('mv docs/a docs/d/c')
    await t.change('mv -r docs/d/ docs/e/')
    await t.show('ls -r docs')
    await t.change(`sync ${t.dir} docs/e/ --delete --yes`)
    await t.change(`mv docs/e/one ${t.dir}/two`)
    await t.change(`mv ${t.dir}/two docs/two`)
    await t.change('rm docs/two')
    await t.change('rm docs/two', { code: 3 })
    await t.change('rb docs')
    await t.change('rb docs', { code: 3 })
    await t.change('quota set photos --objects 5')
    await t.show('quota ls')
    const { id } = JSON.parse(await t.change(`chunk put ${file} --json`, { says: /"id"/ })) as { id: string }
    await t.change(`chunk rm ${id}`)
  },
}

const versions: Script = {
  name: 'versions and bucket settings',
  since: 3,
  run: async (t) => {
    await t.change('bucket versioning photos on')
    await t.change('bucket feed photos on')
    await t.change(`put ${await t.file('one', 'first')} photos/a`)
    const { versionId } = await t.near.admin.head('photos', 'a')
    await t.change('rm photos/a')
    await t.change(`revert photos/a --version-id ${versionId}`)
    await t.change(`rm photos/a --version-id ${versionId}`)
    await t.change('mv photos/a photos/b')
    await t.change('rm -r photos --yes')
    await t.change('bucket encryption photos on')
    await t.change('bucket lock photos --mode GOVERNANCE --days 1 --yes')
    await t.sdk(async (store) => {
      await store.buckets.create('other', { config: { versioning: 'Enabled' } })
      await store.uploads.abort(await store.uploads.create('photos', 'aborted'))
      const upload = await store.uploads.create('photos', 'parts')
      await store.uploads.complete(upload, [await store.uploads.putPart(upload, 1, 'part', { md5: true })])
      await store.update('photos', 'parts', { tags: { a: 'b' } })
      expect((await store.uploads.list('photos')).entries).to.deep.equal([])
    })
    await t.show('ls --versions photos')
    await t.show('bucket show photos')
  },
}

const large: Script = {
  name: 'an object of several manifest pages',
  since: 2,
  storages: 1,
  run: async (t) => {
    const file = await t.file('large', 'x'.repeat((limits.pageChunksMax + 1) * chunkBytes))
    await t.change(`put ${file} photos/large --replicas 1`)
    await t.show('ls')
  },
}

const volumes: Script = {
  name: 'volumes',
  since: 3,
  run: async (t) => {
    await t.change('volume create disk --size 1MiB')
    await t.change('volume create disk --size 1MiB', { code: 4 })
    await t.change('volume resize disk --size 2MiB')
    await t.change(`volume import ${await t.file('image', 'x'.repeat(4096))} image --size 1MiB`)
    await t.change('volume snapshot image first')
    await t.change('volume clone image@first copy')
    await t.change('volume rm image@first')
    await t.change('volume rm disk')
    await t.show('volume ls')
  },
}

const snapshots: Script = {
  name: 'expiring snapshots',
  since: 7,
  run: async (t) => {
    await t.show('defaults set --undo 7d')
    await t.show(`volume import ${await t.file('image', 'x'.repeat(4096))} image --size 1MiB`)
    await t.show('volume snapshot image first')
    await t.change('volume schedule image --every 1h --keep 2d')
    await t.change('volume rollback image@first')
    await t.change('volume rm image')
    await t.show('volume ls image')
  },
}

const fullDisks: Script = {
  name: 'removals while all disks are full',
  since: 2,
  run: async (t) => {
    await t.show(`put ${await t.file('one', 'content')} photos/a`)
    const devices = [...t.near.metas, ...t.near.storages].flatMap((node) => node.devices)
    for (const device of devices) device.fill(16 * 1024 * 1024)
    await t.until(async () => (await t.near.admin.admin.meta.ls()).every(({ lowSpace }) => lowSpace))
    await t.show('mb docs', { code: 6, says: /almost full/ })
    await t.change('rm photos/a')
    await t.change('rb photos')
    await t.show('ls')
  },
}

export const dataScripts: readonly Script[] = [objects, versions, large, volumes, snapshots, fullDisks]
