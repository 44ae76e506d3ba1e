/**
 * Decides whether the stored endpoint setting belongs to this cluster.
 *
 * Invariant: a restored cluster uses it only after a server has checked in from where a server of the original ran.
 * A copy would otherwise take the original's address, and send its own clients to the original.
 */

import { placeOf, readEndpoint } from '../../core/meta/endpoint/execute.ts'
import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import { type EndpointReport, type EndpointSetting, settingOf } from '../../model/endpoint/setting.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { AddressHolders } from '../address/holders.ts'
import type { Replicator } from '../common/types.ts'
import type { MetaMachine } from '../state/machine.ts'

export interface EndpointSources {
  readonly machine: Pick<MetaMachine, 'cluster'> & Partial<Pick<MetaMachine, 'points'>>
  readonly replicator: Pick<Replicator, 'clusterIncarnation'>
  readonly endpointReports?:
    | { list(): (readonly [machine: string, report: EndpointReport])[]; readonly holders: AddressHolders }
    | undefined
}

/** Undefined if there is none, or it is suspended. `caller` is the machine that is checking in. */
export function activeEndpoint(
  { machine, replicator }: EndpointSources,
  caller?: MachineRecord,
): EndpointSetting | undefined {
  const record = machine.points && readEndpoint(machine.points.records)
  if (record === undefined || record.clusterId !== machine.cluster()?.clusterId) return undefined
  const isInPlace = caller !== undefined && record.places.includes(placeOf(caller))
  return isInPlace || record.incarnation === replicator.clusterIncarnation() ? record.setting : undefined
}

/** True if this server ends a suspension, or runs at a place that the record lacks. */
export function needsConfirmation(sources: EndpointSources, caller: MachineRecord): boolean {
  const record = sources.machine.points && readEndpoint(sources.machine.points.records)
  if (record === undefined || activeEndpoint(sources, caller) === undefined) return false
  return record.incarnation !== sources.replicator.clusterIncarnation() || !record.places.includes(placeOf(caller))
}

export function assignedEndpoint(
  sources: EndpointSources,
  caller: MachineRecord,
): Pick<holdfast.v1.MachineAssignment.$Properties, 'endpoint'> {
  const setting = caller.role === 'server' ? activeEndpoint(sources, caller) : undefined
  if (setting === undefined) return {}
  return { endpoint: settingOf(setting) }
}
