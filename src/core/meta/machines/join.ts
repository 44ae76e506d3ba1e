/**
 * Admits a machine, and renews its certificates.
 *
 * Invariants: a name, an address, a node id and a key each belong to at most one machine. A retired key never returns.
 * Certificates start no earlier than the entry that allowed them, and after every revocation of their nodes.
 */

import { equalBytes } from '../../../base/bytes.ts'
import { addressOf, isAddress, isBeyondLoopback } from '../../../model/address.ts'
import { enrollmentLimits, storagePortOffset } from '../../../model/enrollment/machines.ts'
import { isNodeId } from '../../../model/ids.ts'
import { quote } from '../../../model/names.ts'
import type { RecordReader } from '../objects/versions.ts'
import { demand, refuse } from '../refuse.ts'
import type { Command } from '../schema/commands.ts'
import { keys } from '../schema/keys.ts'
import { nodeRecord } from '../schema/records.ts'
import type { Transaction } from '../view.ts'
import {
  isRemovedStorageNode,
  machineOfNode,
  machineWithKey,
  nodesOf,
  readMachines,
  revokedMsOf,
  unusedNodeId,
} from './read.ts'
import { retireKey } from './retire.ts'
import { machineKeys, type MachineRecord, retiredRecord } from './schema.ts'
import { putMachine } from './table.ts'
import { changeToken, validToken } from './tokens.ts'
import { checkNotFloating } from '../endpoint/execute.ts'

export type JoinCommand = Extract<Command, { kind: 'joinMachine' }>
export type RenewCommand = Extract<Command, { kind: 'renewMachine' }>
type Location = Pick<MachineRecord, 'host' | 'port' | 's3Names'>

const joinAgain = 'join again with --join and a new server token'

/** The machine that has this key. Refuses a key that is unknown, retired or revoked. */
export function admittedMachine(reader: RecordReader, publicKey: Uint8Array): MachineRecord {
  const machine = machineWithKey(readMachines(reader), publicKey)
  if (machine?.isRevoked === true) {
    refuse('PERMISSION_DENIED', `the certificates of machine ${machine.name} were revoked: ${joinAgain}`, 'key-revoked')
  }
  if (machine !== undefined) return machine
  refuseRetired(reader, publicKey)
  return refuse(
    'NOT_FOUND',
    `the cluster does not know this machine, as after a restore of older metadata: ${joinAgain}`,
  )
}

function refuseRetired(reader: RecordReader, publicKey: Uint8Array): void {
  const retired = reader.get(machineKeys.retired(publicKey), retiredRecord)
  if (retired?.reason === 'removed') {
    const message = [
      `machine ${retired.name} was removed from the cluster. To join again, it needs an empty data directory`,
      'Its disks may hold last replicas: to keep them, run "holdfast node activate ID" for its storage node first',
      'Otherwise give it empty disks, and keep the old ones until the cluster is healthy',
    ].join('. ')
    refuse('PERMISSION_DENIED', message, 'machine-removed')
  }
  if (retired === undefined) return
  const message = `machine ${retired.name} has joined again from another data directory: stop using this one. If the other one is lost, ${joinAgain}`
  refuse('PERMISSION_DENIED', message, 'key-revoked')
}

function checkName(kind: string, name: string): void {
  demand(isNodeId(name), `${kind} ${quote(name)} is not valid: use at most 63 of a-z, 0-9, ".", "_" and "-"`)
}

function checkLocation(others: readonly MachineRecord[], { host, port, s3Names }: Location): void {
  const address = addressOf(host, port)
  const isValid = isAddress(address) && isAddress(addressOf(host, port + storagePortOffset))
  demand(isValid, `${quote(address)} is not a valid address for a machine`)
  demand(!/^[0.:]+$/.test(host), `${host} is not the address of one machine: give --advertise HOST`)
  const { s3NamesMax } = enrollmentLimits
  demand(s3Names.length <= s3NamesMax, `a machine can have at most ${s3NamesMax} further names for S3`)
  const holder = others.find((one) => one.host.toLowerCase() === host.toLowerCase() && one.port === port)
  if (holder !== undefined) {
    const remove = `run "holdfast machine remove ${holder.name}" first`
    const advice =
      holder.role === 'witness'
        ? `give another --advertise. If this machine replaces that witness, ${remove}`
        : `give another --advertise, or mount and name the disks of that machine. Only if those are lost, ${remove}`
    refuse('ALREADY_EXISTS', `${address} is the address of machine ${holder.name}: ${advice}`)
  }
  const isRoutable = (one: Location): boolean => isBeyondLoopback(addressOf(one.host, one.port))
  if (others.length > 0 && others.every(isRoutable) && !isBeyondLoopback(address)) {
    refuse('INVALID_ARGUMENT', `the other machines cannot reach the loopback address ${host}: give --advertise HOST`)
  }
}

/** The machine whose storage nodes the joiner brings, if any. Refuses nodes that it may not take over. */
function formerMachine(reader: RecordReader, { storageIds, metaId }: JoinCommand): MachineRecord | undefined {
  const { storageIdsMax } = enrollmentLimits
  demand(storageIds.length <= storageIdsMax, `a machine can run at most ${storageIdsMax} storage nodes`)
  demand(new Set(storageIds).size === storageIds.length, 'a storage node is named twice')
  const machines = readMachines(reader)
  for (const id of storageIds) {
    checkName('node id', id)
    if (!isRemovedStorageNode(reader, id)) continue
    const advice = `to keep its data, run "holdfast node activate ${id}" first. Otherwise give other disks`
    refuse('CONDITION_FAILED', `storage node ${id} was removed from the cluster: ${advice}`)
  }
  if (metaId !== '') checkName('node id', metaId)
  const [former, second] = new Set([
    ...storageIds.flatMap((id) => machineOfNode(machines, { role: 'storage', id }) ?? []),
    ...machines.filter(({ member }) => member?.id === metaId),
  ])
  if (former === undefined || second === undefined) return former
  const both = `the disks and directories belong to two machines, ${former.name} and ${second.name}`
  return refuse('CONDITION_FAILED', `${both}: give only those of one`)
}

/** Refuses a join that the state does not allow. Returns the machine that it would replace. */
export function checkJoin(reader: RecordReader, command: JoinCommand): MachineRecord | undefined {
  const token = validToken(reader, command.tokenId, command.nowMs)
  refuseRetired(reader, command.publicKey)
  checkName('machine name', command.name)
  if (command.zone !== '') checkName('zone', command.zone)
  if (token.role !== 'server' && (command.storageIds.length > 0 || command.metaId !== '')) {
    const admitted = token.role === 'witness' ? 'without disks' : 'with empty disks'
    refuse('PERMISSION_DENIED', `a ${token.role} token admits only a machine ${admitted}: use a server token`)
  }
  const former = formerMachine(reader, command)
  if (former?.role === 'witness') {
    refuse('CONDITION_FAILED', `meta node ${command.metaId} is the witness of machine ${former.name}: join without it`)
  }
  const others = readMachines(reader).filter(({ name }) => name !== former?.name)
  const namesake = others.find(({ name }) => name === command.name)
  if (former === undefined && namesake !== undefined) {
    const remove = `run "holdfast machine remove ${command.name}" first`
    const ifSame =
      namesake.role === 'witness'
        ? `If it replaces that witness, ${remove}`
        : `If it is the same one, mount its disks and name them with --disk. Only if those are lost, ${remove}`
    const advice = `if this is another machine, give another --machine. ${ifSame}`
    refuse('ALREADY_EXISTS', `the cluster already has a machine named ${command.name}: ${advice}`)
  }
  const { machinesMax } = enrollmentLimits
  if (others.length >= machinesMax) refuse('QUOTA_EXCEEDED', `the cluster has ${machinesMax} machines, its limit`)
  checkLocation(others, command)
  checkNotFloating(reader, command.host)
  return former
}

/** Certificates hold whole seconds, and a revocation rejects those that start up to its time. */
function startOfCertificates(tx: Transaction, machine: MachineRecord): number {
  const afterRevocations = nodesOf(machine).map((node) => (revokedMsOf(tx, node) ?? -1000) + 1000)
  return Math.floor(Math.max(tx.nowMs, ...afterRevocations) / 1000) * 1000
}

/** A later revocation must also reject the certificates that were issued before the time was set back. */
function withNewCertificates(
  tx: Transaction,
  machine: MachineRecord,
  before: MachineRecord | undefined,
): MachineRecord {
  const issuedMs = startOfCertificates(tx, machine)
  const latestMs = before?.postdatedMs ?? before?.issuedMs ?? 0
  return { ...machine, issuedMs, postdatedMs: latestMs > issuedMs ? latestMs : undefined }
}

function newStorageIds(reader: RecordReader, name: string, count = 1): string[] {
  const { newStorageIdsMax } = enrollmentLimits
  demand(count >= 1 && count <= newStorageIdsMax, `a new machine gets 1 to ${newStorageIdsMax} storage nodes`)
  const ids: string[] = []
  while (ids.length < count) ids.push(unusedNodeId(reader, 'storage', name, ids))
  return ids
}

export function joinMachine(tx: Transaction, command: JoinCommand): void {
  const { publicKey, host, port, s3Names, metaId, tokenId } = command
  if (machineWithKey(readMachines(tx), publicKey) !== undefined) return
  const former = checkJoin(tx, { ...command, nowMs: tx.nowMs })
  if (former !== undefined && !equalBytes(former.publicKey, command.replacesKey)) {
    refuse('CONFLICT', `machine ${former.name} has just joined with the same disks: stop one of the two`)
  }
  const token = validToken(tx, tokenId, tx.nowMs)
  changeToken(tx, tokenId, { uses: token.uses + 1 })
  if (former !== undefined) {
    // The ids stay in use. A revocation up to `postdatedMs` would keep the machine out until that time.
    putMachine(tx, { ...former, postdatedMs: undefined })
    retireKey(tx, former, 'replaced')
  }
  const name = former?.name ?? command.name
  const role = metaId === '' ? (former?.role ?? token.role) : 'server'
  const needsIds = role !== 'witness' && command.storageIds.length === 0
  const storageIds = needsIds ? newStorageIds(tx, name, command.storageCount) : command.storageIds
  const zoneOfNodes = storageIds.map((id) => tx.get(keys.node(id), nodeRecord)?.zone).find(Boolean)
  const machine: MachineRecord = {
    name,
    role,
    publicKey,
    host,
    port,
    zone: command.zone || (former?.zone ?? zoneOfNodes ?? 'default'),
    s3Names,
    storageIds,
    gatewayId: role === 'server' ? (former?.gatewayId ?? unusedNodeId(tx, 'gateway', name)) : undefined,
    member: metaId === '' ? former?.member : { id: metaId, state: 'member', sinceMs: tx.nowMs },
    lostMember: metaId === '' && former?.member !== undefined,
    isRevoked: false,
    joinedMs: former?.joinedMs ?? tx.nowMs,
    issuedMs: 0,
  }
  putMachine(tx, withNewCertificates(tx, machine, former))
}

/** Refuses a renewal that the state does not allow. */
export function checkRenewal(reader: RecordReader, command: RenewCommand): MachineRecord {
  const machine = admittedMachine(reader, command.publicKey)
  const isMoved = command.host !== machine.host || command.port !== machine.port
  // Machines that joined later must not make a recorded address invalid.
  checkLocation(isMoved ? readMachines(reader).filter(({ name }) => name !== machine.name) : [], command)
  if (isMoved) checkNotFloating(reader, command.host)
  return machine
}

export function renewMachine(tx: Transaction, command: RenewCommand): void {
  const machine = checkRenewal(tx, command)
  const { host, port, s3Names } = command
  putMachine(tx, withNewCertificates(tx, { ...machine, host, port, s3Names }, machine))
}
