/** Exports from an archive: parts, encryption, rotated keys, odd names and damaged packs. */

import { expect } from 'chai'
import { choosePoint, passedPoints } from '../../src/archive/store/choose-point.ts'
import { openArchive } from '../../src/archive/store/open.ts'
import { nodeCrypto } from '../../src/drivers/system/crypto.ts'
import { archiveSource, gapsOfPoint } from '../../src/export/archive-source.ts'
import { identityCompressor } from '../../src/sim/archive/fakes.ts'
import { type Exported, exportToMemory, simScratch } from '../../src/sim/export/disks.ts'
import { type GetCluster, onArchive } from '../archive/get/kit.ts'
import { keyOf, newKey, oldKey } from '../meta/keys/kit.ts'
import { content } from '../support/content.ts'
import { expectFiles } from '../support/export.ts'

async function exportOf(cluster: GetCluster, masterKey: Uint8Array, id?: string, wanted?: string[]): Promise<Exported> {
  const env = { ...cluster.process({ tls: true }), crypto: nodeCrypto, compressor: identityCompressor }
  const archive = openArchive(env, { files: cluster.archived, masterKeys: [masterKey] })
  const list = await archive.points()
  const point = choosePoint(list, id)
  return exportToMemory(
    env,
    archiveSource(archive, list, point, gapsOfPoint(point, passedPoints(list, point, id), point.image.excluded)),
    await simScratch().open('scratch'),
    wanted,
  )
}

describe('export: an archive', () => {
  it(
    'returns parts and encrypted objects with a later master key, and lists those with a key of the client',
    onArchive(async (cluster) => {
      const store = cluster.admin
      const model = new Map<string, Uint8Array>()
      for (const [name, encryption] of [['plain'], ['sealed', 'cluster']] as const) {
        const bytes = content(model.size, 140_009)
        await store.put('photos', name, bytes, { encryption })
        const upload = await store.uploads.create('photos', `${name}.parts`, { encryption })
        const options = { md5: true, partBytesMin: 0 }
        const parts = [
          [2, 0, 70_000],
          [70, 70_000, bytes.length],
          [71, 0, 0],
        ] as const
        const put = parts.map(([number, from, to]) =>
          store.uploads.putPart(upload, number, bytes.subarray(from, to), options),
        )
        await store.uploads.complete(upload, await Promise.all(put), options)
        model.set(`photos/${name}`, bytes).set(`photos/${name}.parts`, bytes)
      }
      await store.put('photos', 'own', 'secret', { encryption: { customerKey: keyOf(7) } })
      const { id } = await cluster.point()
      await store.admin.masterKey.rotate(newKey, { wait: true })
      await cluster.point()
      for (const point of [id, undefined]) {
        const { files, failures } = await exportOf(cluster, newKey, point)
        expectFiles(files, model)
        expect(failures.map(({ key, reason }) => [key, reason.includes('SSE-C')])).to.eql([['own', true]])
      }
    }),
  )

  it(
    'gives no path to a key that is unsafe or hides a folder, and exports overlapping prefixes once',
    onArchive(async (cluster) => {
      const safe = ['a.b', 'a/b', 'a0', 'b', 'b.c', 'c../d', 'é'.repeat(127)]
      const unsafe = ['../up', 'a', 'c/./d', 'c/..', 'e/', '/root', 'é'.repeat(128)]
      for (const key of [...safe, ...unsafe]) await cluster.admin.put('photos', key, 'x')
      await cluster.point()
      const { paths } = await exportOf(cluster, oldKey)
      expect(safe.map((key) => paths.get(`photos/${key}`))).to.eql(safe.map((key) => `photos/${key}`))
      expect([...paths].flatMap(([name, path]) => (path ? [] : name))).to.have.members(
        unsafe.map((key) => `photos/${key}`),
      )
      const { files } = await exportOf(cluster, oldKey, undefined, ['photos/b.', 'photos/b', 'photos/a/'])
      expect([...files.keys()]).to.have.members(['photos/a/b', 'photos/b', 'photos/b.c'])
    }),
  )

  it(
    'is incomplete after it has passed over a damaged point, and so is "archive get", unless the point was named',
    onArchive(async (cluster) => {
      await cluster.admin.put('photos', 'first', 'x')
      const first = await cluster.point()
      await cluster.admin.put('photos', 'second', 'x')
      const second = await cluster.point()
      expect((await exportOf(cluster, oldKey)).isComplete).to.equal(true)
      for (const [name, { bytes }] of cluster.archived.stored)
        if (name.startsWith(`points/${second.id}`)) bytes[bytes.length - 1]! ^= 1
      const { files, isComplete } = await exportOf(cluster, oldKey)
      expect([files.size, isComplete, (await exportOf(cluster, oldKey, first.id)).isComplete]).to.eql([1, false, true])
      expect((await cluster.get('photos', 'back')).passedPoints).to.eql([second.id])
      expect((await cluster.get('photos', 'named', first.id)).passedPoints).to.eql([])
    }),
  )

  it(
    'loses only the object in a damaged block, and ends if the store does not answer',
    onArchive(async (cluster) => {
      for (const key of ['first', 'second']) await cluster.admin.put('photos', key, content(key.length, 200_000))
      await cluster.point()
      for (const [name, { bytes }] of cluster.archived.stored) if (name.startsWith('packs/')) bytes[100]! ^= 1
      const { files, failures } = await exportOf(cluster, oldKey)
      expect([files.size, failures.length]).to.eql([1, 1])
      cluster.archived.before = async (_, name) => {
        if (name.startsWith('packs/')) throw new Error('no answer')
      }
      expect(await exportOf(cluster, oldKey).catch((error: unknown) => error)).to.include({ code: 'UNAVAILABLE' })
    }),
  )
})
