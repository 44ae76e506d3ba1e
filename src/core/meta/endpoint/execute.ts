/** Applies the commands of the endpoint setting. Invariant: no machine is recorded at the floating address. */

import { addressOf, isLoopbackHost } from '../../../model/address.ts'
import { type EndpointSetting, isSameSetting, noEndpoint } from '../../../model/endpoint/setting.ts'
import { isInRange } from '../../endpoint/checks.ts'
import { readMachines } from '../machines/read.ts'
import type { MachineRecord } from '../machines/schema.ts'
import type { RecordReader } from '../objects/versions.ts'
import { refuse } from '../refuse.ts'
import { keys } from '../schema/keys.ts'
import { clusterRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import { endpointKey, type EndpointRecord, endpointRecord } from './schema.ts'

export function readEndpoint(reader: RecordReader): EndpointRecord | undefined {
  return reader.get(endpointKey, endpointRecord)
}

/** In the order of their names. */
export function serversAmong(machines: readonly MachineRecord[]): MachineRecord[] {
  return machines
    .filter(({ role, isRevoked }) => role === 'server' && !isRevoked)
    .sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** Two running machines differ in this. A single process is on loopback, and has its real addresses among its names. */
export function placeOf({ host, port, s3Names }: MachineRecord): string {
  return [addressOf(host, port), ...(isLoopbackHost(host) ? s3Names : [])].join(' ')
}

export function checkNoMachineAt(reader: RecordReader, { address }: EndpointSetting): void {
  const owner = readMachines(reader).find(({ host }) => isInRange(host, address))
  if (owner === undefined) return
  refuse('CONDITION_FAILED', `${address} is the address of machine ${owner.name}: give an unused one in its network`)
}

/** A cluster that was restored from the archive may run at the address of the original. */
export function checkNotFloating(reader: RecordReader, host: string): void {
  const record = readEndpoint(reader)
  if (record === undefined || !isInRange(host, record.setting.address)) return
  if (record.clusterId !== reader.get(keys.cluster(), clusterRecord)?.clusterId) return
  refuse('INVALID_ARGUMENT', `${host} is the cluster's floating address: give this machine's own with --advertise`)
}

function putEndpoint(tx: Transaction, { setting, clusterId, incarnation }: Omit<EndpointRecord, 'places'>): void {
  const places = serversAmong(readMachines(tx)).map(placeOf)
  if (isSameSetting(setting, noEndpoint)) tx.del(endpointKey)
  else tx.put(endpointKey, endpointRecord, { setting, clusterId, incarnation, places })
  tx.effect({ kind: 'machines' })
}

export function setEndpoint(tx: Transaction, record: Omit<EndpointRecord, 'places'>): void {
  checkNoMachineAt(tx, record.setting)
  putEndpoint(tx, record)
}

export function confirmEndpoint(tx: Transaction, incarnation: number): void {
  const record = readEndpoint(tx)
  if (record !== undefined) putEndpoint(tx, { ...record, incarnation })
}
