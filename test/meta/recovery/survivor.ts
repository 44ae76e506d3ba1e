/** The directory of one stopped meta node of three: the input of a recovery. */

import { type Command, encodeCommand, type Operation } from '../../../src/core/meta/schema/commands.ts'
import { userMetadataOf } from '../../../src/core/meta/schema/records.ts'
import { encodeConfig } from '../../../src/core/raft/messages.ts'
import type { ClusterConfig, Entry, MemberRole } from '../../../src/core/raft/types.ts'
import { HardStateSlots } from '../../../src/meta/wal/hard-state.ts'
import { type LogFormat, newIdentity, writeIdentity } from '../../../src/meta/common/identity.ts'
import { type NodeStores, openBackend } from '../../../src/meta/wal/backend.ts'
import { createMachine } from '../../../src/meta/state/machine.ts'
import { toApplied } from '../../../src/meta/raft/pipelines.ts'
import { id } from '../kit.ts'

function configOf(roles: readonly MemberRole[]): ClusterConfig {
  const members = roles.map((role, i) => ({
    id: `m${i + 1}`,
    incarnation: id(i + 1),
    addresses: [`m${i + 1}:1`],
    role,
  }))
  return { members, outgoing: [] }
}

/** Entry 1 is the configuration, 2 founds the cluster, each later one makes a bucket, and the last three put an object. */
export const lastIndex = 20
export const lastBucket = 17

function emptyObject(key: string): Operation {
  const content = {
    size: 0,
    etag: new Uint8Array(8),
    chunks: [],
    stagedPages: 0,
    copies: 3,
    concern: 'quorum',
  } as const
  const condition = { ifAbsent: false, ifMatch: '' }
  return { kind: 'put', bucket: 'bucket3', key, ...content, contentType: '', metadata: userMetadataOf([]), condition }
}

function entryAt(index: number, config: ClusterConfig): Entry {
  if (index === 1) return { index, term: 1, type: 'config', payload: encodeConfig(config) }
  const command =
    index === 2
      ? { kind: 'found', clusterId: id(0xc1), version: 2 }
      : index > lastBucket
        ? { kind: 'commit', commitId: id(index), lease: 0, operations: [emptyObject(`o${index}`)] }
        : { kind: 'createBucket', name: `bucket${index}`, commitId: id(index) }
  return {
    index,
    term: index < 10 ? 1 : 3,
    type: 'command',
    payload: encodeCommand({ ...command, nowMs: 5 } as Command),
  }
}

/** The buckets that the entries up to `last` make, as they are listed. */
export function bucketsTo(last: number): string[] {
  return Array.from({ length: Math.min(last, lastBucket) - 2 }, (_, i) => `bucket${i + 3}`).sort()
}

/** Creates member m1 with a complete log, and a state that has the entries up to `applied`. */
export async function makeSurvivor(
  stores: NodeStores,
  applied: number,
  log: LogFormat,
  roles: readonly MemberRole[] = ['voter', 'voter', 'voter'],
): Promise<void> {
  const config = configOf(roles)
  const identity = { ...newIdentity('m1', id(1), false), clusterId: id(0xc1), config, ready: true }
  const place = await openBackend(stores, log)
  await place.create(config, entryAt(1, config))
  const { store } = await place.open(0)
  const slots = await HardStateSlots.open(stores.files, identity)
  await slots.save({ term: 1, vote: '' })
  const entries = Array.from({ length: lastIndex }, (_, i) => entryAt(i + 1, config))
  for (const entry of entries.slice(1)) {
    if (entry.index === 10) await slots.save({ term: 3, vote: 'm2' })
    await store.append(undefined, [entry], { term: entry.term, vote: '' }, entry.index - 1)
  }
  await store.closeWatermark(lastIndex)
  await place.close()
  const machine = createMachine(stores)
  await machine.open()
  if (applied > 0) await machine.apply(entries.slice(0, applied).map(toApplied))
  await machine.close()
  await writeIdentity(stores.files, { ...identity, log })
}
