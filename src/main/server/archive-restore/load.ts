/**
 * Makes an empty machine the only member of a cluster with the metadata of a point.
 *
 * Invariant: as with `--init`, no disk is used before it has finished. So an interrupted attempt is thrown away.
 */

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { bucketsIn, type PointBuckets } from '../../../archive/image/buckets.ts'
import { type RestoredPoint, restorePoint } from '../../../archive/restore/restore-point.ts'
import { newestSpecs, newSourceJob } from '../../../archive/restore/source-job.ts'
import { checkSpace, replicasOn, type Room } from '../../../archive/restore/space.ts'
import type { Archive, ArchiveEnv, ListedPoint, PointList } from '../../../archive/types.ts'
import type { CertificateAndKey } from '../../../drivers/tls/issue.ts'
import { addressOf } from '../../../model/address.ts'
import type { ArchiveAccess } from '../../../model/archive/spec.ts'
import { markerIdOf } from '../../../replication/archive/directory/marker.ts'
import type { Store } from '../../../sdk/api/types.ts'
import { BackupDisk } from '../../../server/backups/disk.ts'
import { MachineFiles } from '../../../server/enrollment/files.ts'
import type { OnWork } from '../../../server/restore/progress.ts'
import { enrollmentEnv } from '../../enrollment/compose.ts'
import { diskDirectory } from '../../node/directories.ts'
import { metaStores } from '../../node/meta-stores.ts'
import { Supervisor } from '../../supervisor/supervisor.ts'
import type { CheckedStart } from '../checks/start.ts'
import { metaDirectory } from '../child-arguments.ts'
import { MetaMember } from '../meta-member.ts'
import { joinOwnCluster } from '../setup/first-member.ts'
import { addUsers } from '../../../server/start/init.ts'
import { inEmptyDirectory, newAuthority } from '../setup/init.ts'
import { type Setup, setupOf } from '../setup/join.ts'

export interface Source extends PointList {
  readonly env: ArchiveEnv
  readonly access: ArchiveAccess
  readonly archive: Archive
  readonly point: ListedPoint
  /** False if a later master key has opened the point. */
  readonly isKeyExported: boolean
  readonly refillsNow: boolean
  readonly onWork: OnWork
  readonly warn: (line: string) => void
  readonly signal: AbortSignal
}

function roomOf(env: ArchiveEnv, path: string): Promise<Room> {
  return existsSync(path) ? new BackupDisk(env, diskDirectory(path)).room() : roomOf(env, dirname(path))
}

/** The commands on this machine need an admin key, and further machines need the CA. */
async function addAdministrator(
  store: Store,
  { layout, signal }: Setup,
  { cert: ca, key: caKey }: CertificateAndKey,
): Promise<string> {
  const suffix = `-${randomBytes(3).toString('hex')}`
  const keyIds = await addUsers(store, undefined, signal, suffix)
  await store.admin.authority.import({ ca, caKey, ...keyIds, certificateMs: layout.settings.certificateMs, signal })
  return `admin${suffix} and s3${suffix}`
}

async function joinRestored(
  source: Source,
  setup: Setup,
  restored: RestoredPoint,
  { metaId, needsCoding }: { readonly metaId: string; readonly needsCoding: boolean },
): Promise<void> {
  const { archive, warn, signal } = source
  const files = new MachineFiles(enrollmentEnv(setup.layout.settings.dir))
  for (const key of [restored.masterKey, ...archive.masterKeys()]) await files.addMasterKey(key)
  if (restored.authority === undefined) warn('the original did not hold its CA, so clients need the new one')
  const authority = restored.authority ?? (await newAuthority())
  await joinOwnCluster(setup, { authority, metaId }, async (store) => {
    if (!restored.hasAdminKey)
      warn(`added the users ${await addAdministrator(store, setup, authority)}, because the servers need an admin key`)
    // Without it, the address tells which of the original's archives this is.
    const markerId = await markerIdOf(archive.files).catch(() => undefined)
    const job = newSourceJob({ ...source, markerId }, restored.archives, await newestSpecs(archive, source))
    await store.admin.jobs.create(job, { signal })
    if (!source.refillsNow) await store.admin.jobs.change(job, { paused: true }, { signal })
    if (!needsCoding) return
    // The disks are empty and no lifecycle rule expires data, so the hold protects nothing.
    await store.admin.deletes.resume({ signal })
    warn('the data fits only with erasure coding, so deletes are not held. No lifecycle rule expires data')
  })
}

/** Leaves the directory empty if it fails. */
export async function loadPoint(checked: CheckedStart, source: Source): Promise<void> {
  const { env, point, warn: say } = source
  const { layout, state } = checked
  const { dir, disks, single, saved } = layout.settings
  const supervisor = new Supervisor({ dir, single, say })
  const setup = setupOf(checked, new MetaMember(layout, supervisor, say), source.signal)
  try {
    await inEmptyDirectory(state, setup, { unfinished: 'archive' }, async () => {
      const rooms = source.refillsNow ? await Promise.all(disks.map((path) => roomOf(env, path))) : []
      const buckets = (): Promise<PointBuckets> => bucketsIn(source.archive.table(point.records))
      const needsCoding = (await checkSpace(point.image, await roomOf(env, dir), rooms, buckets)) === 'coded'
      const node = `${setup.request.name.slice(0, 56)}-${randomBytes(3).toString('hex')}`
      const addresses = [addressOf(layout.addresses.host, layout.addresses.port)]
      const options = { ...source, node, addresses, replicas: replicasOn(disks.length) }
      const restored = await restorePoint(env, metaStores(metaDirectory(dir)), options)
      await joinRestored(source, setup, restored, { metaId: node, needsCoding })
    })
  } finally {
    await supervisor.stopAll()
  }
  await state.update({ options: saved, unfinished: undefined, restoredPoint: point.id })
}
