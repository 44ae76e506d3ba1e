/**
 * Plans the nodes, addresses and directories of `holdfast up`. A later start reuses the plan in cluster.json and may
 * add nodes. For meta nodes, the cluster's membership overrides the file (`followMembers`).
 *
 * Invariant: meta addresses never change after the cluster forms, because members and clients depend on them. The start
 * fails if their ports are in use. Storage nodes may move, because they register again.
 */

import { existsSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { type Environment, environmentName } from '../../config/environment.ts'
import { loadConfig } from '../../config/load.ts'
import { metaOptions, storageOptions } from '../../config/options.ts'
import { numberOf, unitWarning } from '../../config/values.ts'
import { plural } from '../../cli/format.ts'
import { StoreError } from '../../model/errors.ts'
import { copiesDefault, majority } from '../../model/limits.ts'
import { quote } from '../../model/names.ts'
import type { NodeRole } from '../../model/access/security.ts'
import type { StatusMeta } from '../../sdk/api/admin-types.ts'
import type { ClusterFile, ClusterMeta, ClusterStorage } from './cluster-file.ts'
import { stateFileNames } from '../../server/start/saved-state.ts'
import { readClusterFile } from './cluster-file.ts'
import { findPorts, isPortFree } from './ports.ts'

export const upHost = '127.0.0.1'
/** A short repair delay, because this cluster is for experiments. */
export const repairWait = '5s'
const storageMax = 64
const metaMax = 5
/** Flags of `up` that it passes on to the meta nodes. */
const placementOptions = metaOptions.filter(({ name }) => name === 'min-copies' || name === 'min-zones')

type UpFlags = Readonly<Record<string, string | boolean | undefined>>

export interface UpPlan {
  readonly dir: string
  readonly clusterId: string
  readonly meta: readonly ClusterMeta[]
  readonly storage: readonly ClusterStorage[]
  /** True if all nodes run in this process. */
  readonly single?: boolean
  /** Further flags of the meta nodes. */
  readonly metaFlags?: readonly string[]
  /** True if the nodes run in the mode `required`. */
  readonly secure?: boolean
  /** True if they did so at the last start. */
  readonly wasSecure?: boolean
  /** A node's flags for its certificate and the master key. `prepareSecurity` sets it. */
  readonly securityFlagsOf?: (role: NodeRole, node: string) => readonly string[]
  /** Lines to tell the user. */
  readonly notes: readonly string[]
}

function countOf(text: string | undefined, fallback: number, name: string, min: number, max: number): number {
  if (text === undefined) return fallback
  const value = /^\d{1,5}$/.test(text) ? Number(text) : Number.NaN
  if (!(value >= min && value <= max))
    throw new StoreError('USAGE', `--${name} ${quote(text)} is out of bounds: use ${min} to ${max}`)
  return value
}

export function plannedPort(address: string): number {
  return Number(address.slice(address.lastIndexOf(':') + 1))
}

interface Wanted {
  /** Full meta nodes, without the witness. */
  readonly meta: number
  readonly witness: boolean
  readonly storage: number
  readonly zones: number
  /** First port to try. */
  readonly port: number
}

interface UpRequest {
  readonly dir: string
  readonly saved: ClusterFile | undefined
  readonly wanted: Wanted
}

function placementFlags(flags: UpFlags): Record<string, string | boolean | undefined> {
  return { 'min-copies': flags['minCopies'], 'min-zones': flags['minZones'] }
}

/** Plans a start from the flags as they were given. Throws USAGE or PORT_IN_USE. */
export async function planUp(flags: UpFlags): Promise<UpPlan> {
  const { dir, saved, wanted } = readRequest(flags)
  const plan = await (saved === undefined ? planFirst(dir, wanted) : planRestart(dir, saved, wanted))
  const metaFlags = Object.entries(placementFlags(flags)).flatMap(([name, value]) =>
    typeof value === 'string' ? [`--${name}`, value] : [],
  )
  const wasSecure = saved?.security !== undefined
  return {
    ...plan,
    metaFlags,
    wasSecure,
    secure: wasSecure || flags['secure'] === true,
    single: flags['single'] === true,
  }
}

/**
 * Warnings about the settings that the nodes will get, from flags and from the environment that they inherit. The nodes
 * write their own warnings only to their log files. Throws USAGE.
 */
export function upWarnings(flags: UpFlags, environment: Environment): string[] {
  const { dir, saved, wanted } = readRequest(flags)
  const warnings = new Set<string>()
  for (const option of [...metaOptions, ...storageOptions]) {
    const variable = environmentName(option.name)
    const warning = unitWarning(option, environment[variable] ?? '')
    if (warning !== undefined) warnings.add(`${variable}: ${warning}`)
  }
  const zones = Array.from(
    { length: wanted.storage },
    (_, at) => (saved?.storage[at] ?? newStorage(dir, at, wanted.zones, '')).zone,
  )
  const values = loadConfig(placementOptions, { flags: placementFlags(flags), environment })
  const available = [
    ['min-copies', wanted.storage, 'storage node', '--storage'],
    ['min-zones', new Set(zones).size, 'zone', '--zones'],
  ] as const
  for (const [name, count, noun, flag] of available) {
    const minimum = numberOf(values, name)
    if (minimum <= count) continue
    warnings.add(
      `${values.places[name]} ${minimum} cannot be met: the cluster has ${plural(count, noun)}, so puts that ask for more replicas than that are refused. Lower it, or raise ${flag}`,
    )
  }
  if (flags['single'] === true && wanted.storage < majority(copiesDefault)) {
    warnings.add(
      `a default put needs ${majority(copiesDefault)} storage nodes, so S3 puts and puts without "--replicas 1" are refused. Raise --storage: all nodes still share one process`,
    )
  }
  return [...warnings]
}

function readRequest(flags: UpFlags): UpRequest {
  const text = (name: string): string | undefined => (typeof flags[name] === 'string' ? flags[name] : undefined)
  const dir = resolve(text('dir') ?? './.holdfast')
  // Storage nodes are given their disks as a list.
  if (dir.includes(','))
    throw new StoreError('USAGE', `${quote(dir)} has a comma, which separates the disks of a node: use another --dir`)
  if (stateFileNames.some((name) => existsSync(join(dir, name))))
    throw new StoreError('USAGE', `${dir} belongs to "holdfast server": start it with that, or give another --dir`)
  const saved = readRebased(dir)
  const zonesNow = Math.max(1, new Set(saved?.storage.map((node) => node.zone)).size || 2)
  // The smallest cluster on which every put with default replicas behaves as it does on a large one.
  const shape = flags['single'] === true ? { meta: 1, storage: copiesDefault } : { meta: 3, storage: 4 }
  const storage = countOf(text('storage'), saved?.storage.length ?? shape.storage, 'storage', 1, storageMax)
  const zones = countOf(text('zones'), zonesNow, 'zones', 1, storageMax)
  const port = countOf(text('port'), 7400, 'port', 1, 64_535)
  const witness = flags['witness'] === true
  const rest = { storage, zones, port }
  if (saved !== undefined) {
    const count = saved.meta.filter((node) => node.witness !== true).length
    const meta = countOf(text('meta'), count, 'meta', 1, metaMax)
    return { dir, saved, wanted: { ...rest, meta, witness: witness || count < saved.meta.length } }
  }
  const meta = countOf(text('meta'), witness ? 2 : shape.meta, 'meta', 1, metaMax)
  if (witness && meta !== 2)
    throw new StoreError('USAGE', `--witness with --meta ${meta}: a witness requires exactly 2 meta nodes`)
  if (!witness && meta % 2 === 0)
    throw new StoreError(
      'USAGE',
      `--meta ${meta}: an even number of meta nodes adds no fault tolerance: use 1, 3 or 5, or 2 with --witness`,
    )
  return { dir, saved, wanted: { ...rest, meta, witness } }
}

/**
 * Reads cluster.json and rebases the disk paths on `dir`. If the directory was moved or copied, the saved paths are
 * missing or belong to another cluster.
 */
function readRebased(dir: string): ClusterFile | undefined {
  const saved = readClusterFile(dir)
  if (saved === undefined || !saved.storage.some(({ id }) => existsSync(join(dir, id)))) return saved
  const isOwn = ({ id, disks }: ClusterStorage): boolean => disks.length === 1 && basename(disks[0] ?? '') === id
  const storage = saved.storage.map((node) => (isOwn(node) ? { ...node, disks: [join(dir, node.id)] } : node))
  return { ...saved, storage }
}

async function planFirst(dir: string, wanted: Wanted): Promise<UpPlan> {
  const { meta, witness, storage, zones, port: first } = wanted
  const metaIds = Array.from({ length: meta }, (_, at) => `m${at + 1}`)
  if (witness) metaIds.push('w1')
  const ports = await findPorts(upHost, first, metaIds.length + storage)
  const expected = ports.every((port, at) => port === first + at)
  const notes = expected
    ? []
    : [`some ports from ${first} on are taken: using ${ports.join(', ')} (each with HTTP on the port + 1000)`]
  const address = (at: number): string => `${upHost}:${ports[at]}`
  return {
    dir,
    clusterId: '',
    meta: metaIds.map((id, at) => newMeta(id, address(at), witness && at === meta)),
    storage: Array.from({ length: storage }, (_, at) => newStorage(dir, at, zones, address(metaIds.length + at))),
    notes,
  }
}

function newMeta(id: string, address: string, witness: boolean): ClusterMeta {
  return witness ? { id, address, pid: 0, witness } : { id, address, pid: 0 }
}

function newStorage(dir: string, at: number, zones: number, address: string): ClusterStorage {
  const id = `s${at + 1}`
  return { id, address, zone: `z${(at % zones) + 1}`, pid: 0, disks: [join(dir, id)] }
}

async function planRestart(dir: string, saved: ClusterFile, wanted: Wanted): Promise<UpPlan> {
  const notes: string[] = []
  const taken = new Set([...saved.meta, ...saved.storage].map((node) => plannedPort(node.address)))
  const nextAddress = async (): Promise<string> => {
    const [port = 0] = await findPorts(upHost, wanted.port, 1, taken)
    taken.add(port)
    return `${upHost}:${port}`
  }
  checkRestart(dir, saved, wanted)
  const meta = await savedMetaNodes(dir, saved, notes)
  while (meta.filter((node) => node.witness !== true).length < wanted.meta) {
    meta.push(newMeta(freeId(dir, meta), await nextAddress(), false))
  }
  const storage: ClusterStorage[] = []
  for (const node of saved.storage) {
    const gone = node.disks.filter((disk) => !existsSync(disk))
    if (gone.length > 0)
      notes.push(`${gone.join(', ')} of ${node.id} is missing: the node starts empty and is refilled`)
    if (await isPortFree(upHost, plannedPort(node.address))) {
      storage.push({ ...node, pid: 0 })
      continue
    }
    const address = await nextAddress()
    notes.push(`port ${plannedPort(node.address)} of ${node.id} is taken: it moves to ${plannedPort(address)}`)
    storage.push({ ...node, pid: 0, address })
  }
  const zones = new Set(saved.storage.map((node) => node.zone)).size
  if (wanted.zones !== zones)
    notes.push(`existing nodes stay in their ${zones} zones: --zones applies only to new nodes`)
  for (let at = storage.length; at < wanted.storage; at++)
    storage.push(newStorage(dir, at, wanted.zones, await nextAddress()))
  return { dir, clusterId: saved.clusterId, meta, storage, notes }
}

function checkRestart(dir: string, saved: ClusterFile, wanted: Wanted): void {
  const witnesses = saved.meta.filter((node) => node.witness === true).length
  const meta = saved.meta.length - witnesses
  const same = wanted.meta === meta && wanted.witness === witnesses > 0
  // The only supported membership change is growing a cluster that has no witness.
  const grows = wanted.meta > meta && wanted.meta % 2 === 1 && !wanted.witness && saved.clusterId !== ''
  if ((same || grows) && wanted.storage >= saved.storage.length) return
  const beside = witnesses > 0 ? ' and a witness' : ''
  throw new StoreError(
    'USAGE',
    `${dir} holds a cluster of ${meta} meta${beside} and ${saved.storage.length} storage nodes: start it as it is or with more nodes (--meta 3 or 5), or use another --dir`,
  )
}

/** The meta nodes of an earlier start. A node that the operator added is started only if its data is in `dir`. */
async function savedMetaNodes(dir: string, saved: ClusterFile, notes: string[]): Promise<ClusterMeta[]> {
  const meta: ClusterMeta[] = []
  for (const node of saved.meta) {
    const free = await isPortFree(upHost, plannedPort(node.address))
    const { external, ...own } = { ...node, pid: 0 }
    if (external === true && (!free || !existsSync(join(dir, node.id)))) {
      notes.push(
        `meta node ${node.id} at ${node.address} was added by hand: ${free ? 'start it yourself' : 'it is already running'}`,
      )
      meta.push({ ...own, external })
    } else if (free) meta.push(own)
    else {
      throw new StoreError(
        'PORT_IN_USE',
        `port ${plannedPort(node.address)} (or ${plannedPort(node.address) + 1000}) of ${node.id} is taken: is "holdfast up" running for ${dir}? stop it, or free the port`,
      )
    }
  }
  return meta
}

/** An id that was never used, because the cluster rejects the data of a removed node. */
function freeId(dir: string, meta: readonly ClusterMeta[]): string {
  for (let at = 1; ; at++) {
    const id = `m${at}`
    if (!meta.some((node) => node.id === id) && !existsSync(join(dir, id))) return id
  }
}

/** Updates the list from the cluster's membership: drops removed nodes and adds new ones as external. */
export function followMembers(
  meta: readonly ClusterMeta[],
  members: readonly Pick<StatusMeta, 'id' | 'address' | 'role'>[],
): readonly ClusterMeta[] {
  const kept = meta.filter((node) => members.some((member) => member.id === node.id))
  const added = members.filter((member) => !meta.some((node) => node.id === member.id))
  if (added.length === 0 && kept.length === meta.length) return meta
  return [
    ...kept,
    ...added.map(({ id, address, role }) => ({ ...newMeta(id, address, role === 'witness'), external: true })),
  ]
}

function placeArguments({ id, address }: ClusterMeta | ClusterStorage, listen: string): string[] {
  return ['--id', id, '--listen', listen, ...(listen === address ? [] : ['--advertise', address])]
}

/** Flags of a meta node. `listen` differs from its address when the node is behind a proxy. */
export function metaArguments(plan: UpPlan, node: ClusterMeta, listen: string = node.address): string[] {
  const { id, witness } = node
  const peers = plan.meta.map((peer) => `${peer.id}=${peer.address}`).join(',')
  const waits = ['degraded', 'at-risk'].flatMap((risk) => [`--repair-wait-${risk}`, repairWait])
  waits.push('--stop-grace', repairWait)
  const place = [...placeArguments(node, listen), '--data', join(plan.dir, id), '--peers', peers]
  place.push(...(plan.securityFlagsOf?.('meta', id) ?? []))
  return witness === true ? ['witness', ...place] : ['meta', ...place, ...waits, ...(plan.metaFlags ?? [])]
}

export function storageArguments(plan: UpPlan, node: ClusterStorage, listen: string = node.address): string[] {
  const meta = plan.meta.map((peer) => peer.address).join(',')
  return [
    'storage',
    ...placeArguments(node, listen),
    '--disk',
    node.disks.join(','),
    // These directories are not mount points, so a missing one was deleted and can be refilled.
    '--empty-disk',
    'accept',
    '--meta',
    meta,
    '--zone',
    node.zone,
    ...(plan.securityFlagsOf?.('storage', node.id) ?? []),
  ]
}
