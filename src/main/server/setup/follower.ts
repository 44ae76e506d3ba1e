/** Composes what a machine needs in order to follow a restore on another machine. */

import { Enrollment } from '../../../server/enrollment/enrollment.ts'
import { RestoreFollower } from '../../../server/restore/follow-restore.ts'
import { enrollmentEnv } from '../../enrollment/compose.ts'
import { dataDirectory } from '../../node/directories.ts'
import { openStore } from '../../open-store.ts'
import { applyStartFile } from '../apply-file.ts'
import type { CheckedStart } from '../checks/start.ts'
import { certificateOf } from '../child-arguments.ts'
import type { MachineContext } from '../machine-parts.ts'
import { reportFiles } from '../member-backups.ts'
import { createBuckets, openAsAdmin } from '../presets.ts'

/** A member's certificate or the admin key could create a token at any time, so this gives the machine no new right. */
async function rejoin(
  { layout }: CheckedStart,
  { assignment }: Enrollment,
  meta: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const { dir } = layout.settings
  const { host, port, webNames: s3Names, nodeListen: listenHost } = layout.addresses
  const { name, zone, storageIds, clusterId, member } = assignment
  const certificate = member && certificateOf(layout.settings, 'meta', member.id)
  const store = await (certificate
    ? openStore({ meta, ca: certificate.ca, certificate }, { sessions: false })
    : openAsAdmin(dir, meta))
  const created = store.admin.tokens.create({ uses: 1, ttlMs: 600_000, signal })
  await Promise.allSettled([created])
  await store.close()
  const { token } = await created
  const request = { name, host, port, zone, s3Names, storageIds, clusterId }
  await Enrollment.join(enrollmentEnv(dir), { address: meta[0] ?? '', token, request, listenHost, signal })
}

export function composeFollower(
  checked: CheckedStart,
  context: MachineContext,
  enrollment: Enrollment,
  stopping: AbortSignal,
): RestoreFollower {
  const { state, presets, startFile } = checked
  const { dir } = checked.layout.settings
  const { say } = context
  return new RestoreFollower({
    env: enrollmentEnv(dir),
    data: dataDirectory(dir),
    state,
    enrollment,
    say,
    rejoin: (meta) => rejoin(checked, enrollment, meta, stopping),
    reportFiles: (meta, signal) => reportFiles(context.env, checked.layout, enrollment.assignment, { meta, signal }),
    applyPresets: async (meta, signal) => {
      if (enrollment.assignment.gatewayId === undefined) return
      await createBuckets(presets, () => openAsAdmin(dir, meta), state, say, signal)
      if (startFile !== undefined) await applyStartFile(startFile, () => openAsAdmin(dir, meta), context, signal)
    },
  })
}
