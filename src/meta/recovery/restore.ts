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
import { type AccessRecord, accessRecord } from '../../core/meta/schema/access-records.ts'
import { type BackupHead, BackupReader } from '../../core/meta/schema/backup-format.ts'
import { keys, prefixEnd } from '../../core/meta/schema/keys.ts'
import { leaseRecord, nodeRecord } from '../../core/meta/schema/records.ts'
import { encodeConfig } from '../../core/raft/messages.ts'
import type { ClusterConfig } from '../../core/raft/types.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { newestVersion } from '../../model/version.ts'
import type { Hasher } from '../../ports/compute/hasher.ts'
import type { Kv, KvOperation } from '../../ports/kv.ts'
import { HardStateSlots } from '../wal/hard-state.ts'
import { type Identity, logFormats, newIdentity, noRecovery, readIdentity, writeIdentity } from '../common/identity.ts'
import { damaged, fillStore } from '../state/image.ts'
import { type IdGap, applyIdGap, idGapFor, restoreIdGap } from './id-gap.ts'
import { beginLog, type NodeStores, openBackend } from '../wal/backend.ts'
import { stateName } from '../state/machine.ts'
import { createPoints } from '../state/queries.ts'
import { appendConfig, drawIncarnation, storageAddressesOf } from './recover.ts'

const leasesAtOnce = 1024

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
    checkVersion(head)
    await options.check?.(head)
    const clusterIncarnation = drawIncarnation(stores.entropy, Math.max(head.incarnation, options.seen ?? 1))
    const gap = idGapFor(restoreIdGap, clusterIncarnation - head.incarnation)
    const begun = { clusterIncarnation, recoveryTerm: head.term + 1, recoveryIndex: head.index + gap.entries + 1 }
    const identity = { ...identityOf(stores, head, options), ...begun }
    const backend = await openBackend(stores, logFormats.segments)
    try {
      await clear(stores)
      await writeIdentity(stores.files, identity)
      const { index, storage, access } = await restoreState(stores, backup, head, gap, identity.clusterId)
      options.checkAccess?.(access)
      await options.checkStorage?.(storage, identity.clusterId)
      const { config, recoveryTerm: term } = identity
      const store = await beginLog(backend, { index, term: head.term, config: { index, config } })
      await appendConfig(store, { index: index + 1, term, type: 'config', payload: encodeConfig(config) })
      const slots = await HardStateSlots.open(stores.files, identity)
      await slots.save({ term, vote: '' })
    } finally {
      await backend.close()
    }
    const done = { ready: true, log: logFormats.segments, ...noRecovery }
    await writeIdentity(stores.files, { ...identity, ...done })
    const { node, clusterId } = identity
    return { node, clusterId, clusterIncarnation, backup: head }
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

function identityOf(stores: NodeStores, head: BackupHead, options: RestoreOptions): Identity {
  const { node: id, addresses, copy = false } = options
  const incarnation = toHex(stores.entropy.bytes(16))
  const clusterId = copy ? toHex(stores.entropy.bytes(16)) : head.clusterId
  const config: ClusterConfig = { members: [{ id, incarnation, addresses, role: 'voter' }], outgoing: [] }
  return { ...newIdentity(id, incarnation, false), clusterId, config }
}

/** Removes the leftovers of an unfinished restore. */
async function clear(stores: NodeStores): Promise<void> {
  for (const name of await stores.files.list()) await stores.files.remove(name)
  await stores.kv.destroy(stateName)
}

/** Creates the state. Resolves to its new applied index, the storage nodes' addresses and the security settings. */
async function restoreState(
  stores: NodeStores,
  backup: Backup,
  head: BackupHead,
  gap: IdGap,
  clusterId: string,
): Promise<{ readonly index: number; readonly storage: readonly string[]; readonly access: AccessRecord }> {
  const kv = await stores.kv.open(stateName)
  try {
    const applied = await fillStore(kv, backup.pieces())
    if (applied.index !== head.index || applied.term !== head.term)
      throw damaged('it is not the one that was announced')
    if (kv.getSync(keys.cluster()) === undefined) throw damaged('it has no cluster record')
    await endLeases(kv)
    const index = await applyIdGap(kv, gap, clusterId)
    const access = createPoints((key) => kv.getSync(key)).access()
    // Without a master key there are no capabilities, and an older cluster version has no such record.
    if (clusterId !== head.clusterId && access.masterKeyCheck !== '') {
      const value = encode(accessRecord, { ...access, copyOf: access.copyOf || head.clusterId })
      await kv.batch([{ type: 'put', key: keys.access(), value }], { sync: true })
    }
    return { index, storage: await storageIn(kv), access }
  } finally {
    await kv.close()
  }
}

async function storageIn(kv: Kv): Promise<string[]> {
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
    return this.#head
  }

  async *pieces(): AsyncGenerator<Uint8Array> {
    do yield* this.#pieces.splice(0)
    while (await this.#more())
  }

  async close(): Promise<void> {
    await this.#bytes.return?.()
  }
}
