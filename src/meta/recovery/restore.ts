/**
 * `holdfast restore`: creates a first meta node's directory from a backup, offline, when the metadata is lost but the
 * storage nodes are not (docs/RULES.md, rule 2). Other meta nodes are added once it runs.
 *
 * The disks are newer than the backup. So chunk ids, disk numbers and versions skip a gap, and writer leases expire. A
 * new cluster incarnation fences the old meta nodes, forces full disk reports and holds deletes (core/meta/cluster.ts).
 * Order, each step durable before the next: an identity marked as restoring; state, log and hard state; the final
 * identity. In between, the node refuses to start, and another restore starts from scratch.
 */

import { toHex } from '../../base/bytes.ts'
import { decode, encode } from '../../base/schema.ts'
import { readHold } from '../../core/meta/history/read.ts'
import { historyKeys, holdRecord } from '../../core/meta/history/schema.ts'
import { readJob, readJobTable } from '../../core/meta/jobs/read.ts'
import { jobKeys, jobLeaseRecord, jobSettingsRecord } from '../../core/meta/jobs/schema.ts'
import { suspended } from '../../core/meta/jobs/suspension.ts'
import { restoreKey, restoreRecord } from '../../core/meta/machines/restore-record.ts'
import { type AccessRecord, accessRecord } from '../../core/meta/schema/access-records.ts'
import { type BackupHead, BackupReader } from '../../core/meta/schema/backup-format.ts'
import { keys, prefixEnd } from '../../core/meta/schema/keys.ts'
import { leaseRecord, nodeRecord } from '../../core/meta/schema/records.ts'
import { readApplied } from '../../core/meta/view.ts'
import { encodeConfig } from '../../core/raft/messages.ts'
import type { ClusterConfig } from '../../core/raft/types.ts'
import { StoreError } from '../../model/errors.ts'
import { historyVersion } from '../../model/history/mark.ts'
import type { NodeId } from '../../model/ids.ts'
import { newestVersion } from '../../model/version.ts'
import type { Hasher } from '../../ports/compute/hasher.ts'
import type { Kv, KvOperation } from '../../ports/kv.ts'
import { HardStateSlots } from '../wal/hard-state.ts'
import { type Identity, logFormats, newIdentity, readIdentity, writeIdentity } from '../common/identity.ts'
import { damaged, fillStore } from '../state/image.ts'
import { applyIdGap, idGapFor, restoreIdGap } from './id-gap.ts'
import { beginLog, type NodeStores, openBackend } from '../wal/backend.ts'
import { stateName } from '../state/machine.ts'
import { createPoints, type MetaPoints } from '../state/queries.ts'
import { appendConfig, drawIncarnation, storageAddressesOf } from './recover.ts'

const leasesAtOnce = 1024
/** The largest step of `drawIncarnation`. */
const incarnationStepMax = 2 ** 16 + 1
/** The storage nodes refuse capabilities below the original's access epoch, which each of its recoveries raises by 2^32. */
const copyEpochGap = 2 ** 40

export interface RestoreOptions {
  readonly node: NodeId
  readonly addresses: readonly string[]
  /** An incarnation of the cluster that storage nodes have seen: the new one is above it. */
  readonly seen?: number | undefined
  /** Restore as a separate cluster, which the old cluster's storage nodes will not join. */
  readonly copy?: boolean | undefined
  /** Called before anything is written; may refuse by throwing. */
  readonly check?: (head: BackupHead) => Promise<void>
  /** Called with the storage nodes' addresses and the cluster id before the node can start. May throw to refuse. */
  readonly checkStorage?: (addresses: readonly string[], clusterId: string) => Promise<void>
  /** Called with the backup's security settings before the node can start. May throw to refuse. */
  readonly checkAccess?: (access: AccessRecord) => void
}

export interface FirstMember extends Pick<RestoreOptions, 'node' | 'addresses' | 'seen' | 'copy'> {
  /** The cluster of the loaded state. */
  readonly source: Pick<BackupHead, 'clusterId' | 'incarnation'>
  /** The operator has named the source, so the other machines give up their meta directories. */
  readonly isChosen?: boolean | undefined
  /** With `copy`: it gets its chunks from an archive, and never reads the original's storage nodes. */
  readonly hasOwnChunks?: boolean | undefined
  /** The disks may be copies, so no job may reach the original's archive, receivers or other site. */
  readonly mayBeTrial?: boolean | undefined
}

export interface RestoreReport {
  readonly node: NodeId
  readonly clusterId: string
  readonly clusterIncarnation: number
  readonly backup: BackupHead
}

/**
 * Restores `bytes` into the empty directory behind `stores`. Rejects with CORRUPT or INCOMPATIBLE_VERSION when the backup
 * cannot be used, CONDITION_FAILED when the directory holds something else, LOCKED when another process has it.
 */
export async function restoreMeta(
  stores: NodeStores,
  hasher: Hasher,
  bytes: AsyncIterable<Uint8Array>,
  options: RestoreOptions,
): Promise<RestoreReport> {
  await checkUnused(stores)
  const backup = new Backup(hasher, bytes)
  try {
    const head = await backup.head()
    await options.check?.(head)
    const { node, clusterId, clusterIncarnation } = await restoreDirectory(
      stores,
      { node: options.node, clusterId: head.clusterId },
      () =>
        withStore(stores, stateName, async (kv) => {
          await backup.fill(kv)
          options.checkAccess?.(createPoints((key) => kv.getSync(key)).access())
          await options.checkStorage?.(await storageIn(kv), head.clusterId)
          return { ...options, source: head }
        }),
    )
    return { node, clusterId, clusterIncarnation, backup: head }
  } finally {
    await backup.close()
  }
}

/** `load` durably creates the store `stateName`, and may throw to refuse. Rejects as `restoreMeta` does. */
export async function restoreDirectory<Member extends FirstMember>(
  stores: NodeStores,
  { node, clusterId }: Pick<Identity, 'node' | 'clusterId'>,
  load: () => Promise<Member>,
): Promise<Omit<RestoreReport, 'backup'> & { readonly member: Member }> {
  await checkUnused(stores)
  const blank = { ...newIdentity(node, toHex(stores.entropy.bytes(16)), false), clusterId }
  const backend = await openBackend(stores, logFormats.segments)
  let member: Member
  let identity: Identity
  try {
    await clear(stores)
    await writeIdentity(stores.files, { ...blank, recoveryTerm: 1 })
    member = await load()
    identity = identityOf(stores, blank, member)
    const { index, term } = await withStore(stores, stateName, (kv) => prepareState(kv, member, identity))
    const { config } = identity
    const store = await beginLog(backend, { index, term, config: { index, config } })
    await appendConfig(store, { index: index + 1, term: term + 1, type: 'config', payload: encodeConfig(config) })
    const slots = await HardStateSlots.open(stores.files, identity)
    await slots.save({ term: term + 1, vote: '' })
  } finally {
    await backend.close()
  }
  await writeIdentity(stores.files, { ...identity, ready: true, log: logFormats.segments })
  return { member, node: identity.node, clusterId: identity.clusterId, clusterIncarnation: identity.clusterIncarnation }
}

export async function withStore<T>(
  stores: Pick<NodeStores, 'kv'>,
  name: string,
  use: (kv: Kv) => Promise<T>,
): Promise<T> {
  const kv = await stores.kv.open(name)
  try {
    return await use(kv)
  } finally {
    await kv.close()
  }
}

/** Durably writes a backup into an empty store. Rejects with CORRUPT or INCOMPATIBLE_VERSION. */
export async function loadBackup(kv: Kv, hasher: Hasher, bytes: AsyncIterable<Uint8Array>): Promise<void> {
  const backup = new Backup(hasher, bytes)
  try {
    await backup.fill(kv)
  } finally {
    await backup.close()
  }
}

/** Throws unless the directory is unused or holds an unfinished restore. */
async function checkUnused(stores: NodeStores): Promise<void> {
  const identity = await readIdentity(stores.files, 'restore the metadata')
  if (identity === undefined || (!identity.ready && identity.recoveryTerm > 0)) return
  throw new StoreError(
    'CONDITION_FAILED',
    `restore the metadata: the directory belongs to meta node ${identity.node}: use an empty one`,
  )
}

function checkVersion({ version }: BackupHead): void {
  if (version <= newestVersion) return
  throw new StoreError(
    'INCOMPATIBLE_VERSION',
    `restore the metadata: the backup has cluster version ${version}, but this binary supports ${newestVersion}: use a newer one`,
  )
}

function identityOf({ entropy }: NodeStores, blank: Identity, member: FirstMember): Identity {
  const { node, addresses, source, seen = 1, copy = false, isChosen = false } = member
  // The operator's choice must also win over another restore of this history that only stopped machines know of.
  const floor = Math.max(seen, source.incarnation + (isChosen ? incarnationStepMax : 0))
  const { incarnation } = blank
  const config: ClusterConfig = { members: [{ id: node, incarnation, addresses, role: 'voter' }], outgoing: [] }
  const clusterId = copy ? toHex(entropy.bytes(16)) : source.clusterId
  return { ...blank, node, clusterId, config, clusterIncarnation: drawIncarnation(entropy, floor) }
}

/** Removes the leftovers of an unfinished restore. */
async function clear(stores: NodeStores): Promise<void> {
  for (const name of await stores.files.list()) await stores.files.remove(name)
  await stores.kv.destroy(stateName)
}

/** Makes the loaded state that of the new cluster. Resolves to its new applied index and its term. */
async function prepareState(
  kv: Kv,
  {
    source: { clusterId: sourceClusterId, incarnation: sourceIncarnation },
    isChosen,
    hasOwnChunks,
    mayBeTrial,
  }: FirstMember,
  { clusterId, clusterIncarnation }: Identity,
): Promise<{ readonly index: number; readonly term: number }> {
  const { index: sourceIndex, term } = readApplied(kv)
  await endLeases(kv)
  const index = await applyIdGap(kv, idGapFor(restoreIdGap, clusterIncarnation - sourceIncarnation), clusterId)
  const points = createPoints((key) => kv.getSync(key))
  const access = points.access()
  const writes = mayBeTrial ? suspendJobs(points) : []
  // Without a master key there are no capabilities, and an older cluster version has no such record.
  if (clusterId !== sourceClusterId && !hasOwnChunks && access.masterKeyCheck !== '') {
    const copy = { copyOf: access.copyOf || sourceClusterId, epoch: access.epoch + copyEpochGap }
    writes.push({ type: 'put', key: keys.access(), value: encode(accessRecord, { ...access, ...copy }) })
  }
  if ((points.cluster()?.version ?? 0) >= historyVersion) {
    const before = points.records.get(restoreKey, restoreRecord)?.chosenIncarnation ?? 0
    const record = { chosenIncarnation: isChosen ? clusterIncarnation : before, sourceIncarnation, sourceIndex }
    writes.push({ type: 'put', key: restoreKey, value: encode(restoreRecord, record) })
    // The advice about files was for the source. The machines report them again, but a disk has replaced its mark.
    const hold = readHold(points.records)
    const evidence = hold.evidence.filter(({ kind }) => kind === 'disk')
    writes.push({ type: 'put', key: historyKeys.hold(), value: encode(holdRecord, { ...hold, evidence }) })
  }
  await kv.batch(writes, { sync: true })
  return { index, term }
}

/** An `archive get` only reads, and its pause would end it. */
function suspendJobs({ records }: MetaPoints): KvOperation[] {
  return readJobTable(records).jobs.flatMap(({ of, number }): KvOperation[] => {
    const job = readJob(records, number)
    if (job === undefined || job.settings.paused || of === 'archive-get' || of === 'archive-test') return []
    const { settings, lease } = suspended(job.settings, job.lease.renewedMs)
    return [
      { type: 'put', key: jobKeys.settings(number), value: encode(jobSettingsRecord, settings) },
      { type: 'put', key: jobKeys.lease(number), value: encode(jobLeaseRecord, lease) },
    ]
  })
}

/** The addresses of the storage nodes. */
export async function storageIn(kv: Kv): Promise<string[]> {
  const addresses: string[] = []
  for await (const { value } of kv.iterate({ gte: keys.node(''), lt: prefixEnd('n') })) {
    addresses.push(...storageAddressesOf(decode(nodeRecord, value)))
  }
  return addresses
}

/** Expires all leases. Their writers may use disk numbers that now mean other disks. */
async function endLeases(kv: Kv): Promise<void> {
  let writes: KvOperation[] = []
  for await (const { key, value } of kv.iterate({ gte: keys.lease(0), lt: prefixEnd('l') })) {
    const record = decode(leaseRecord, value)
    if (record.open) writes.push({ type: 'put', key, value: encode(leaseRecord, { ...record, open: false }) })
    if (writes.length < leasesAtOnce) continue
    await kv.batch(writes, { sync: true })
    writes = []
  }
  await kv.batch(writes, { sync: true })
}

/** Reads a backup: first the header, then the pieces. It is fully verified once the pieces end. */
class Backup {
  readonly #bytes: AsyncIterator<Uint8Array>
  readonly #reader: BackupReader
  readonly #pieces: Uint8Array[] = []
  #head: BackupHead | undefined

  constructor(hasher: Hasher, bytes: AsyncIterable<Uint8Array>) {
    this.#bytes = bytes[Symbol.asyncIterator]()
    this.#reader = new BackupReader((from, into, at) => hasher.sumInto(from, into, at))
  }

  /** False at the end. */
  async #more(): Promise<boolean> {
    const next = await this.#bytes.next()
    if (next.done === true) {
      this.#reader.finish()
      return false
    }
    for (const part of this.#reader.push(next.value)) {
      if (part.kind === 'head') this.#head = part.head
      else if (part.kind === 'piece') this.#pieces.push(part.piece)
    }
    return true
  }

  async head(): Promise<BackupHead> {
    while (this.#head === undefined) await this.#more()
    checkVersion(this.#head)
    return this.#head
  }

  async fill(kv: Kv): Promise<void> {
    const { index, term } = await this.head()
    const applied = await fillStore(kv, this.pieces())
    if (applied.index !== index || applied.term !== term) throw damaged('it is not the one that was announced')
    if (kv.getSync(keys.cluster()) === undefined) throw damaged('it has no cluster record')
  }

  async *pieces(): AsyncGenerator<Uint8Array> {
    do yield* this.#pieces.splice(0)
    while (await this.#more())
  }

  async close(): Promise<void> {
    await this.#bytes.return?.()
  }
}
