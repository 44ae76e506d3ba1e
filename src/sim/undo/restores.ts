/** Restores a cluster that keeps versions: from an archive on a new machine, and from a backup beside its disks. */

import { refillPoint } from '../../archive/restore/refill-point.ts'
import { restorePoint } from '../../archive/restore/restore-point.ts'
import { openArchive } from '../../archive/store/open.ts'
import type { ArchiveEnv } from '../../archive/types.ts'
import { assert } from '../../base/assert.ts'
import { restoreMeta } from '../../meta/recovery/restore.ts'
import { newArchiveJob } from '../../model/archive/spec.ts'
import { archiverHost, openFiles } from '../archive/archiver.ts'
import { Site } from '../archive/site.ts'
import type { SimRun } from '../cluster/run.ts'
import { MemoryS3 } from '../s3/store.ts'
import { contentsOf, revertTo } from './past.ts'
import { Stage } from './stage.ts'
import { UndoUser } from './user.ts'

const settings = { everyMs: 86_400_000, keep: [{ periodMs: 0, forMs: 86_400_000 }], lockMs: 0, rate: 0, excluded: [] }

/** Resolves to the new cluster, which has the periods and no kept version. */
export async function restoreArchive(run: SimRun, env: ArchiveEnv, original: Stage): Promise<Stage> {
  const { signal } = new AbortController()
  const s3 = new MemoryS3(env)
  s3.createBucket('archive')
  const access = { place: { origin: s3.origin, bucket: 'archive', prefix: '' }, credentials: s3.credentials }
  const masterKey = original.site.keyFiles[0]?.[0]
  assert(masterKey !== undefined, 'a meta node has a master key')
  const archive = openArchive(env, { files: openFiles(env, s3, access, signal), masterKeys: [masterKey] })
  const before = await original.store.admin.undo.get()
  await original.store.admin.jobs.create(newArchiveJob('main', access, settings))
  const archiver = archiverHost(original.site, 0, s3, env.crypto)
  archiver.start()
  await original.until('make a point', async () =>
    (await archive.points()).points.at(-1)?.state === 'complete' ? undefined : 'none is complete',
  )
  archiver.crash()
  original.site.destroy()
  const { points } = await archive.points()
  const site = new Site(run, 1, env.crypto, masterKey)
  const [point, meta] = [points.at(-1), site.metas[0]]
  assert(point !== undefined && meta !== undefined, 'there is a point and a meta node')
  const from = { archive, point, points, signal }
  meta.host.alive = true
  await restorePoint(env, meta.stores(env.entropy), { ...from, node: meta.host.id, addresses: site.meta, replicas: 1 })
  await site.start()
  const missing = await refillPoint(env, { ...from, store: site.store })
  if (missing !== undefined) throw new Error(missing.cause)
  for (const now of (await site.store.admin.undo.get()).buckets) {
    const { periodMs } = before.buckets.findLast(({ name }) => name === now.name) ?? {}
    if (now.objects > 0 || now.periodMs !== periodMs) throw new Error(`the archive gave ${JSON.stringify(now)}`)
  }
  original.count('restores from an archive')
  return new Stage(site, original)
}

/** The backup lists kept versions whose data is erased later. A revert must not put those in place of good objects. */
export async function restoreBackup(env: ArchiveEnv, stage: Stage, users: readonly UndoUser[]): Promise<void> {
  const { site, store } = stage
  const stale = new UndoUser('stale', site.random.fork('stale'), stage.count)
  await stale.create(store)
  const erased = await stage.chunksOf(stale.bucket, 'a')
  await stale.putAll(store)
  const pieces: Uint8Array[] = []
  await store.admin.backup(async (all) => {
    for await (const piece of all) pieces.push(piece.slice())
  })
  for (const user of users) await user.removeAll(store)
  await store.admin.undo.erase(stale.bucket, { prefix: '', deletedOnly: true })
  await stage.untilErased(erased)
  await loseMetadata(env, site, pieces)
  const at = stale.past.moments[0]?.atMs ?? 0
  await stage.until('revert to erased data', async () => {
    await revertTo(store, await store.rewind.begin(stale.bucket, { at }))
    return undefined
  })
  await stage.until('read after a revert to erased data', async () => void (await contentsOf(store, stale.bucket)))
  stage.count('restores from a backup')
}

async function loseMetadata(env: ArchiveEnv, { metas }: Site, pieces: readonly Uint8Array[]): Promise<void> {
  async function* backup(): AsyncGenerator<Uint8Array> {
    yield* pieces
  }
  for (const meta of metas) meta.crash()
  for (const meta of metas.slice(0, 1)) {
    meta.wipe()
    meta.host.alive = true
    await restoreMeta(meta.stores(env.entropy), env.hasher, backup(), { node: meta.host.id, addresses: [meta.address] })
    meta.start()
  }
}
