/** Random writes, faults of the store, late requests and crashes. `HOLDFAST_SEED=n` runs the seeds from n on. */

import { expect } from 'chai'
import type { Fault } from '../../../src/sim/s3/store.ts'
import { Seeded } from '../../../src/sim/world/seed.ts'
import { type Copy, onCopy, settleMs } from './copy.ts'
import { byForm } from '../../support/form.ts'

const firstSeed = Number(process.env['HOLDFAST_SEED'] ?? 1)
const keys = ['a', 'b', 'c/d', 'e f+', 'g', 'ü']

function faultOf(random: Seeded): Fault | undefined {
  if (random.chance(0.7)) return undefined
  const delayMs = random.between(100, settleMs - 2000)
  return random.pick<Fault>([
    { kind: 'late', delayMs },
    { kind: 'slow', delayMs: delayMs / 4 },
    { kind: random.pick(['lose-request', 'lose-response', 'cut-body'] as const) },
    {
      kind: 'refuse',
      ...random.pick([
        { status: 503, code: 'SlowDown' },
        { status: 403, code: 'AccessDenied' },
      ]),
    },
  ])
}

async function change(copy: Copy, random: Seeded, mark: string): Promise<void> {
  const { store } = copy
  const key = random.pick(keys)
  const versions = (await store.listVersions('photos', { prefix: key })).entries
  const kind = versions.length === 0 ? 0 : random.below(5)
  if (kind < 2) await copy.put(key, mark)
  else if (kind === 2) await store.remove('photos', [{ key }])
  else if (kind === 3) await store.remove('photos', [{ key, versionId: random.pick(versions).versionId }])
  else if (versions[0]?.isDeleteMarker === false)
    await store.update('photos', key, { tags: random.chance(0.3) ? {} : { mark } })
}

/** Compares without the rule's own `verify`. */
async function expectEqual({ store, bucket }: Copy): Promise<void> {
  const heads = await Promise.all((await store.listPage('photos')).entries.map(({ key }) => store.head('photos', key)))
  expect(
    bucket.objects().map(({ key, headers, tags }) => [key, headers['x-amz-meta-mark'], tags?.['mark']]),
  ).to.deep.equal(heads.map(({ key, metadata, tags }) => [key, metadata['mark'], tags?.['mark']]))
}

describe('a simulated rule to an S3 store', () => {
  for (let seed = firstSeed; seed < firstSeed + byForm(3, 12); seed++) {
    it(
      `converges, and never deletes by version id (seed ${seed})`,
      onCopy(async (copy) => {
        const random = new Seeded(seed)
        const { site, store, s3 } = copy
        if (random.chance(0.6)) await store.buckets.configure('photos', { versioning: 'Enabled' })
        for (let at = 0; at < 4; at++) await change(copy, random, `first${at}`)
        await copy.add()
        const named: string[] = []
        const faults = random.fork('faults')
        s3.intercept = ({ key, query }) => {
          if (query.has('versionId')) named.push(key)
          return faultOf(faults)
        }
        for (let at = 0; at < 60; at++) {
          await change(copy, random, String(at))
          if (random.chance(0.08)) copy.restart()
          if (random.chance(0.02)) s3.skewMs = random.between(-1e8, 1e8)
          if (at === 30) {
            const { leader } = site
            leader.crash()
            await site.sleep(4000)
            leader.start()
          }
          await site.sleep(random.between(0, 1000))
        }
        s3.intercept = () => undefined
        await site.sleep(2 * settleMs + 45_000)
        await expectEqual(copy)
        expect(await copy.lag()).to.include({ state: 'following', lagObjects: 0 })
        expect(await copy.differences()).to.deep.equal([])
        expect(named).to.deep.equal([])
      }),
    )
  }
})
