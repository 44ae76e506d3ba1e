/** Notices about a layout that survives less than its nodes suggest. Repair cannot help, so they do not change the verdict. */

import { witnessCommand } from '../../../model/enrollment/machines.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { MachineId, ZoneId } from '../../../model/ids.ts'
import { copiesDefault, majority } from '../../../model/limits.ts'
import { shortList } from '../../../model/short-list.ts'
import type { MetaLocation } from './meta-locations.ts'

interface Location {
  readonly machine: MachineId
  readonly zone: ZoneId
  /** Without removed ones. */
  readonly disks: number
}

/** `storage`: the storage nodes that stay in the cluster, also those that are down. `copies`: of a default put. */
export function machineNotices(
  storage: readonly Location[],
  meta: readonly MetaLocation[],
  copies: number,
  hasWitness = false,
  mayJoinWitness = false,
): HealthFinding[] {
  const zonesOf = new Map<MachineId, Set<ZoneId>>()
  for (const { machine, zone } of storage) zonesOf.set(machine, (zonesOf.get(machine) ?? new Set<ZoneId>()).add(zone))
  const machines = [...zonesOf.keys()].sort()
  const voters = meta.filter(({ votes }) => votes)
  const hasSeveral = machines.length > 1 || new Set(voters.map(({ machine }) => machine)).size > 1
  const zones = new Set(storage.map(({ zone }) => zone)).size
  const split = machines.filter((machine) => (zonesOf.get(machine)?.size ?? 0) > 1)
  const disks = storage.reduce((sum, one) => sum + one.disks, 0)
  // Either of them then writes alone while the other is away.
  const isPair = hasWitness && machines.length === 2
  const summaries = [
    copies < copiesDefault
      ? (['REPLICAS_LIMITED', fewCopies(copies, machines, disks, isPair)] as const)
      : (['MACHINES_FEW', !isPair && fewMachines(machines, disks)] as const),
    ['META_ONE_MACHINE', hasSeveral && quorumOnOne(voters, 'machine', mayJoinWitness)],
    ['META_ONE_ZONE', zones > 1 && split.length === 0 && (quorumOnOne(voters, 'zone') ?? unknownZones(voters))],
    [
      'MACHINE_SPANS_ZONES',
      machines.length > 1 &&
        split.length > 0 &&
        `machine ${shortList(split)} has nodes in several zones, so those zones do not fail independently`,
    ],
  ] as const
  return summaries.flatMap(([code, summary]) => (summary ? [{ code, severity: 'notice' as const, summary }] : []))
}

function fewCopies(copies: number, machines: readonly MachineId[], disks: number, isPair: boolean): string {
  if (copies === 1) return 'the cluster keeps one copy of its data, and loses it with the disk: add a disk or a machine'
  if (disks < copies)
    return 'the cluster should keep two copies of its data, but has no disk for the second: add a disk or a machine'
  if (isPair) return 'the cluster keeps two copies of its data, one on each server: add a disk for a third'
  const where = machines.length === 1 ? `, both on machine ${machines[0]}` : ''
  return `the cluster keeps two copies of its data${where}, and a put needs both: add a third disk or machine`
}

function fewMachines(machines: readonly MachineId[], disks: number): string | undefined {
  if (machines.length === 0 || machines.length >= copiesDefault) return undefined
  if (machines.length > 1 && disks < copiesDefault) {
    return `the machines ${machines.join(' and ')} have disks for only 2 of ${copiesDefault} replicas, and default puts need both: add a machine`
  }
  return machines.length === 1
    ? `all storage is on one machine, ${machines[0]}: replicas are spread over its disks, and no data survives the loss of the machine`
    : `${copiesDefault} replicas share the machines ${machines.join(' and ')}: data on both survives the loss of one, but default puts need both`
}

function quorumOnOne(
  voters: readonly MetaLocation[],
  level: 'machine' | 'zone',
  mayJoinWitness = false,
): string | undefined {
  const names = [...new Set(voters.flatMap((voter) => voter[level] ?? []))]
  if (voters.length === 2 && names.length === 2) {
    const ids = voters.map(({ id }) => id).join(', ')
    const advice = mayJoinWitness ? `; a small witness is enough: "${witnessCommand}"` : ''
    return `the quorum needs both meta nodes (${ids}): neither ${level} ${names.join(' nor ')} may fail until there is a third${advice}`
  }
  for (const { [level]: name } of voters) {
    const there = voters.filter((voter) => voter[level] === name).map(({ id }) => id)
    if (name === undefined || voters.length - there.length >= majority(voters.length)) continue
    const effect = there.length === voters.length ? 'destroys the metadata' : 'leaves no quorum and stops the cluster'
    return `${level} ${name} has ${there.length} of ${voters.length} meta nodes (${there.join(', ')}): its loss ${effect}`
  }
  return undefined
}

function unknownZones(voters: readonly MetaLocation[]): string | undefined {
  const ids = voters.filter(({ zone, reachable }) => reachable && zone === undefined).map(({ id }) => id)
  return ids.length === 0
    ? undefined
    : `the zone of meta ${ids.join(', ')} is not known, so the quorum may depend on one zone: set --zone`
}
