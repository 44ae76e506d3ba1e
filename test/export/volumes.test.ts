/** Volumes and snapshots are exported as their clients last flushed them (docs/RULES.md, export rule 8). */

import { expect } from 'chai'
import { Prng } from '../../src/base/prng.ts'
import { keys } from '../../src/core/meta/schema/keys.ts'
import { bucketsOf, objectsOf } from '../../src/export/objects/walk.ts'
import { volumesBucket } from '../../src/model/names.ts'
import { expectFiles } from '../support/export.ts'
import { onStripes, type StripeCluster } from '../support/stripes.ts'
import { Remains } from './kit.ts'

const regionBytes = 128 * 1024
const size = 3.5 * regionBytes

/** The volume stays attached, so it has log records as well as layers. */
async function write(cluster: StripeCluster, seed: number): Promise<Map<string, Uint8Array>> {
  const [random, image] = [new Prng(seed), new Uint8Array(size)]
  const images = new Map<string, Uint8Array>([['_volumes/vm', image]])
  const { volumes } = cluster.client('c2', {}, { regionBytes, spillBytes: 96 * 1024 })
  await volumes.create('vm', { size })
  const volume = await volumes.open('vm')
  for (let step = 0; step < 40; step++) {
    const offset = 512 * random.below(size / 512)
    const length = Math.min(size - offset, 512 * (1 + random.below(random.chance(0.3) ? 300 : 16)))
    const bytes = random.chance(0.2) ? undefined : cluster.content(length)
    image.set(bytes ?? new Uint8Array(length), offset)
    await (bytes === undefined ? volume.trim(offset, length) : volume.write(offset, bytes))
    if (random.chance(0.5) || step % 20 === 19) await volume.flush()
    if (step !== 19) continue
    await volumes.snapshot('vm', 'half')
    images.set('_volumes/vm@half', image.slice())
  }
  return images
}

describe('export: volumes', () => {
  for (const seed of [1, 2, 3]) {
    it(
      `equal the model after random writes and trims, seed ${seed}`,
      onStripes({ nodes: 3, scrubs: false, seed }, async (cluster) => {
        const images = await write(cluster, seed)
        const { files, paths } = await (await Remains.of(cluster)).export()
        expectFiles(files, images)
        expect([...paths.values()]).to.have.members(['_volumes/vm.img', '_volumes/vm@half.img'])
      }),
    )
  }

  it(
    'fail if the metadata has lost a layer',
    onStripes({ nodes: 3, scrubs: false }, async (cluster) => {
      await write(cluster, 1)
      const { files, failures } = await (await Remains.of(cluster)).export(async ({ kv, records }) => {
        const bucket = (await bucketsOf(records)).find(({ name }) => name === volumesBucket)!
        for await (const [first] of objectsOf(records, bucket, 'vm/data/')) {
          await kv.batch([{ type: 'del', key: keys.object(bucket.number, first!.key) }], { sync: false })
        }
      })
      expect([...files.keys()]).to.eql(['_volumes/vm@half'])
      expect(failures.map(({ key, reason }) => `${key}: ${reason}`).join()).to.match(
        /^vm: it has \d+ layers.* were committed$/,
      )
    }),
  )
})
