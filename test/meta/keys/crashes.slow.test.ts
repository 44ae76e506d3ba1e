/** Crashes at each step of a rotation, under load. RING_SEEDS sets the number of seeds for each step. */

import { expect } from 'chai'
import { decode } from '../../../src/base/schema.ts'
import { rewrapKey, rewrapRecord } from '../../../src/core/meta/keys/schema.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { checkOf, newKey, oldKey, onRing, type RingCluster } from './kit.ts'
import { casesOfForm } from '../../support/form.ts'

function cursorOf(cluster: RingCluster): number {
  const value = cluster.peek(rewrapKey)
  return (value && decode(rewrapRecord, value).cursor[0]) ?? 0
}

const steps: Record<string, (cluster: RingCluster) => boolean> = {
  'the leader has stored the key': ({ files }) => files.size > 0,
  'the rotation has begun': ({ access }) => access.ring !== undefined,
  'a follower has stored the key': ({ files }) => files.size > 1,
  'the key was switched': ({ access }) => access.masterKeyCheck === checkOf(newKey),
  'some records are rewrapped': (cluster) => cursorOf(cluster) >= 'K'.charCodeAt(0),
  'the first pass has ended': (cluster) => cursorOf(cluster) === 0xff,
  'the scan has ended': ({ access: { ring } }) => ring?.isRewrapping === false && ring.switchedMs > 0,
  'the old key is retired': ({ access }) => access.ring?.retired.length === 1,
}

async function crashAt(cluster: RingCluster, isReached: () => boolean, seed: number): Promise<void> {
  const random = new Seeded(seed)
  const { masterKey } = cluster.admin.admin
  const stopLoad = cluster.load(100 + random.below(300))
  await cluster.sleep(random.below(300))
  const crash = async (): Promise<void> => {
    await cluster.until(isReached)
    await cluster.sleep(random.below(4))
    const victims = [cluster.metas, [cluster.leader], [random.pick(cluster.followers)]][seed % 3]!
    for (const meta of victims) meta.crash()
    await Promise.all(victims.map((meta) => cluster.sleep(random.below(1500)).then(() => meta.start())))
    await cluster.expectReadable(oldKey, newKey)
  }
  await Promise.all([masterKey.rotate(newKey).then(() => masterKey.retire()), crash()])
  await stopLoad()
  await cluster.until(() => cluster.metas.every(({ host }) => checkOf(cluster.keysOf(host.id)[0]!) === checkOf(newKey)))
  await cluster.restartWith(newKey)
  await cluster.expectReadable(newKey)
  expect(await masterKey.status()).to.deep.include({ phase: 'idle', retiredChecks: [checkOf(oldKey)] })
  await cluster.until(() => new Set(cluster.metas.map(({ node }) => node!.applied().digest)).size === 1)
}

describe('a rotation of the master key with crashes', () => {
  const seeds = Number(process.env['RING_SEEDS'] ?? 3)
  for (const [index, [step, isReached]] of Object.entries(steps).entries()) {
    // The seed chooses the victims, so the steps of the short form take turns.
    const all = Array.from({ length: seeds }, (_, i) => index * 3000 + i)
    for (const seed of casesOfForm(all, 1, index)) {
      it(
        `loses nothing when ${step}, seed ${seed} (identity rule 10)`,
        onRing((cluster) => crashAt(cluster, () => isReached(cluster), seed)),
      )
    }
  }
})
