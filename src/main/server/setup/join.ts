/** `holdfast server --join`, and what a machine says about itself when it joins. */

import { hostName } from '../../../drivers/system/machine-id.ts'
import { Enrollment } from '../../../server/enrollment/enrollment.ts'
import type { JoinRequest } from '../../../server/enrollment/join.ts'
import { ownersOf } from '../../../server/start/assign-disks.ts'
import type { CheckedStart } from '../checks/start.ts'
import type { Layout } from '../child-arguments.ts'
import { checkNotOutdated, type MetaMember, metaIdentityIn } from '../meta-member.ts'
import { enrollmentEnv } from '../../enrollment/compose.ts'

export interface Setup {
  readonly layout: Layout
  readonly member: MetaMember
  readonly request: JoinRequest
  readonly signal: AbortSignal
}

/** Throws if a disk that is new to the machine cannot be used. */
export function setupOf(
  { layout, disks, before, state, counts, getsNodes }: CheckedStart,
  member: MetaMember,
  signal: AbortSignal,
): Setup {
  const { settings, addresses } = layout
  const { host, port, webNames: s3Names } = addresses
  const name = settings.name ?? before?.assignment.name ?? hostName().slice(0, 63)
  const storageCount = getsNodes ? counts.storage.count : undefined
  return {
    layout,
    member,
    signal,
    request: { name, host, port, zone: settings.zone, s3Names, storageCount, ...ownersOf(disks, state.current.disks) },
  }
}

export async function joinCluster(
  { before, state, isWitness, token = '' }: CheckedStart,
  setup: Setup,
): Promise<Enrollment> {
  const { layout, signal } = setup
  const { dir, join: address = '' } = layout.settings
  // Only a restore or a recovery makes a cluster forget a machine.
  if (state.current.refusal === 'unknown' && !isWitness) await checkNotOutdated(dir, Number.POSITIVE_INFINITY)
  // A meta directory without an enrollment is that of a separate process, which this machine takes over.
  const meta = before === undefined && !isWitness ? await metaIdentityIn(dir) : undefined
  const clusterId = setup.request.clusterId ?? (meta?.clusterId || undefined)
  const request = { ...setup.request, metaId: meta?.node, clusterId }
  return Enrollment.join(enrollmentEnv(dir), {
    address,
    token,
    request,
    listenHost: layout.addresses.nodeListen,
    signal,
  })
}
