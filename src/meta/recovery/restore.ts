/**
 * `holdfast restore`: makes the directory of a first meta node out of a backup, when the metadata is gone and the storage
 * nodes are not (docs/RULES.md, rule 2). Offline; the other meta nodes are added to the running one.
 *
 * The disks know more than the backup: whatever was decided after it. So nothing that the lost metadata may have given out is
 * given out again: chunk ids, disk numbers and versions go on beyond a gap, writer leases are over, and the incarnation of the
 * cluster rises, which fences the old meta nodes, makes every disk report in full and holds deletes (core/meta/cluster.ts).
 * Order, each step durable before the next: an identity that says that a restore was begun; state, log and hard state; the
 * identity of a member. A node refuses to start in between, and another restore begins from nothing.
 */

import { toHex } from '../../base/bytes.ts'
import { decode, encode } from '../../base/schema.ts'
import { type BackupHead, BackupReader } from '../../core/meta/schema/backup-format.ts'
import { keys, prefixEnd } from '../../core/meta/schema/keys.ts'
import { leaseRecord, nodeRecord } from '../../core/meta/schema/records.ts'
import { encodeConfig } from '../../core/raft/messages.ts'
import type { ClusterConfig } from '../../core/raft/types.ts'
import { StoreError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { newestVersion } from '../../model/version.ts'
import type { Hasher } from '../../ports/hasher.ts'
import type { Kv, KvOperation } from '../../ports/kv.ts'
import { HardStateSlots } from '../wal/hard-state.ts'
import { type Identity, logFormats, newIdentity, noRecovery, readIdentity, writeIdentity } from '../common/identity.ts'
import { damaged, fillStore } from '../state/image.ts'
import { type Leap, leapAhead, leapOver, restoreLeap } from './id-gap.ts'
import { beginLog, type NodeStores, openPlace } from '../wal/backend.ts'
import { stateName } from '../state/machine.ts'
import { appendConfig, drawIncarnation, placesOf } from './recover.ts'

const leasesAtOnce = 1024

export interface RestoreOptions {
  readonly node: NodeId
  /** Where the node will be reached. */
  readonly addresses: readonly string[]
  /** An incarnation of the cluster that storage nodes have seen: the new one is above it. */
  readonly seen?: number | undefined
  /** The result is a cluster of its own, which no storage node of the old one will join. */
  readonly copy?: boolean | undefined
  /** Called before anything is written; may refuse by throwing. */
  readonly check?: (head: BackupHead) => Promise<void>
  /** Called with the addresses of the storage nodes and the id of their cluster before the node may start; may refuse by throwing. */
  readonly checkStorage?: (addresses: readonly string[], clusterId: string) => Promise<void>
}

export interface RestoreReport {
  readonly node: NodeId
  readonly clusterId: string
  readonly clusterIncarnation: number
  /** What was restored. */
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
    const leap = leapOver(restoreLeap, clusterIncarnation - head.incarnation)
    const begun = { clusterIncarnation, recoveryTerm: head.term + 1, recoveryIndex: head.index + leap.entries + 1 }
    const identity = { ...identityOf(stores, head, options), ...begun }
    const place = await openPlace(stores, logFormats.segments)
    try {
      await clear(stores)
      await writeIdentity(stores.files, identity)
      const { index, storage } = await restoreState(stores, backup, head, leap, identity.clusterId)
      await options.checkStorage?.(storage, identity.clusterId)
      const { config, recoveryTerm: term } = identity
      const store = await beginLog(place, { index, term: head.term, config: { index, config } })
      await appendConfig(store, { index: index + 1, term, type: 'config', payload: encodeConfig(config) })
      const slots = await HardStateSlots.open(stores.files, identity)
      await slots.save({ term, vote: '' })
    } finally {
      await place.close()
    }
    const done = { ready: true, log: logFormats.segments, ...noRecovery }
    await writeIdentity(stores.files, { ...identity, ...done })
    const { node, clusterId } = identity
    return { node, clusterId, clusterIncarnation, backup: head }
  } finally {
    await backup.close()
  }
}

/** A directory that was never used, or in which a restore did not finish. */
async function checkUnused(stores: NodeStores): Promise<void> {
  const identity = await readIdentity(stores.files, 'restore the metadata')
  if (identity === undefined || (!identity.ready && identity.recoveryTerm > 0)) return
  throw new StoreError(
    'CONDITION_FAILED',
    `restore the metadata: the directory belongs to meta node ${identity.node}: give an empty one`,
  )
}

function checkVersion({ version }: BackupHead): void {
  if (version <= newestVersion) return
  throw new StoreError(
    'INCOMPATIBLE_VERSION',
    `restore the metadata: they are of cluster version ${version}, this program knows ${newestVersion}: use a newer one`,
  )
}

function identityOf(stores: NodeStores, head: BackupHead, options: RestoreOptions): Identity {
  const { node: id, addresses, copy = false } = options
  const incarnation = toHex(stores.entropy.bytes(16))
  const clusterId = copy ? toHex(stores.entropy.bytes(16)) : head.clusterId
  const config: ClusterConfig = { members: [{ id, incarnation, addresses, role: 'voter' }], outgoing: [] }
  return { ...newIdentity(id, incarnation, false), clusterId, config }
}

/** Removes what a restore has left that did not finish. */
async function clear(stores: NodeStores): Promise<void> {
  for (const name of await stores.files.list()) await stores.files.remove(name)
  await stores.kv.destroy(stateName)
}

/** Makes the state; resolves to the index that it is at from now on, and where its storage nodes are. */
async function restoreState(
  stores: NodeStores,
  backup: Backup,
  head: BackupHead,
  leap: Leap,
  clusterId: string,
): Promise<{ readonly index: number; readonly storage: readonly string[] }> {
  const kv = await stores.kv.open(stateName)
  try {
    const applied = await fillStore(kv, backup.pieces())
    if (applied.index !== head.index || applied.term !== head.term)
      throw damaged('it is not the one that was announced')
    if (kv.getSync(keys.cluster()) === undefined) throw damaged('it has no cluster record')
    await endLeases(kv)
    const index = await leapAhead(kv, leap, clusterId)
    return { index, storage: await storageIn(kv) }
  } finally {
    await kv.close()
  }
}

async function storageIn(kv: Kv): Promise<string[]> {
  const addresses: string[] = []
  for await (const { value } of kv.iterate({ gte: keys.node(''), lt: prefixEnd('n') })) {
    addresses.push(...placesOf(decode(nodeRecord, value)))
  }
  return addresses
}

/** Whoever writes under a lease from before the backup may name disks by numbers that mean others now. */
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

/** A backup as it is read: the head first, then the pieces; whole when they end. */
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
