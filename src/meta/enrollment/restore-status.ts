/** What the leader tells a machine about the last restore. A machine that the restore has forgotten may ask too. */

import { isRemovedStorageNode, machineWithKey } from '../../core/meta/machines/read.ts'
import { restoreKey, restoreRecord } from '../../core/meta/machines/restore-record.ts'
import { machineKeys, type MachineRecord, retiredRecord } from '../../core/meta/machines/schema.ts'
import { addressOf } from '../../model/address.ts'
import { StoreError } from '../../model/errors.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { CheckIn } from './admission.ts'
import { membersOf } from './answers.ts'
import { type EnrollmentDeps, requireSecured } from './deps.ts'

/** While one is absent, each member asks all of them every few seconds. */
const serversMax = 32

/** The machines on which a restore is looked for. */
export function serversOf({ machine }: EnrollmentDeps): MachineRecord[] {
  const machines = machine.points.machines()
  return machines.filter(({ role }) => role === 'server').slice(0, serversMax)
}

export function restoreStatusOf(
  deps: EnrollmentDeps,
  { request, challenge }: CheckIn,
): holdfast.v1.RestoreStatus.$Properties {
  const { publicKey, signature, clusterId } = request
  // Only the machines and the users of a cluster know its id.
  if (
    clusterId !== deps.machine.cluster()?.clusterId ||
    !requireSecured(deps).driver.verify(publicKey, challenge, signature)
  ) {
    throw new StoreError('WRONG_CLUSTER', 'the request is not from a machine of this cluster')
  }
  const { records } = deps.machine.points
  const machines = deps.machine.points.machines()
  const machine = machineWithKey(machines, publicKey)
  const status = {
    ...records.get(restoreKey, restoreRecord),
    incarnation: deps.replicator.clusterIncarnation(),
    members: membersOf(deps),
    isUnknown: machine === undefined && records.get(machineKeys.retired(publicKey), retiredRecord) === undefined,
  }
  if (machine?.isRevoked !== false) return status
  return {
    ...status,
    isAdmitted: true,
    storageIds: machine.storageIds.filter((id) => !isRemovedStorageNode(records, id)),
    servers: serversOf(deps).map(({ host, port }) => addressOf(host, port)),
  }
}

/** Throws if the machine has followed a later restore. The error makes it ask its next address. */
export function checkNotSuperseded({ replicator }: EnrollmentDeps, { request }: CheckIn): void {
  if (request.clusterIncarnation <= replicator.clusterIncarnation()) return
  const problem = `the machine has seen cluster incarnation ${request.clusterIncarnation}, so this leader is outdated`
  throw new StoreError('UNAVAILABLE', problem, { outcome: 'definite' })
}
