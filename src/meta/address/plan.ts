/** Chooses the servers that may hold the floating address, and tells each about the others. */

import { serversAmong } from '../../core/meta/endpoint/execute.ts'
import type { MachineRecord } from '../../core/meta/machines/schema.ts'
import { candidatesMax } from '../../model/address/plan.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { MetaPoints } from '../state/queries.ts'

export function candidatesOf(points: Pick<MetaPoints, 'machines'>): MachineRecord[] {
  return serversAmong(points.machines()).slice(0, candidatesMax)
}

/** Undefined unless `machine` is a candidate. `makeKey` must give all machines the same secret. */
export function addressPlanOf(
  points: Pick<MetaPoints, 'machines' | 'node'>,
  machine: MachineRecord,
  address: string,
  makeKey: () => Uint8Array,
): holdfast.v1.AddressPlan.$Properties | undefined {
  if (address === '') return undefined
  const servers = candidatesOf(points)
  if (!servers.some(({ name }) => name === machine.name)) return undefined
  const nodes = machine.storageIds.flatMap((id) => points.node(id) ?? [])
  return {
    address,
    candidates: servers.map(({ name, host, port }) => ({ name, host, port })),
    key: makeKey(),
    // A machine that is being removed drains all its nodes first.
    isInMaintenance:
      nodes.some(({ mode, stopped }) => mode === 'maintenance' && !stopped) ||
      (nodes.length > 0 && nodes.every(({ mode }) => mode === 'draining' || mode === 'decommissioned')),
  }
}
