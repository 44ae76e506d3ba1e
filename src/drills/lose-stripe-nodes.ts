/**
 * The drill lose-stripe-nodes: m storage nodes die permanently while the bucket of the load is converted to stripes.
 *
 * The victims hold data members of one sealed stripe, which is the worst loss that the scheme survives. The drill fails
 * unless that stripe existed before the kill, and part of the data was still replicated after it.
 */

import { formatScheme } from '../model/erasure/scheme.ts'
import { StoreError } from '../model/errors.ts'
import type { ErasureStatus } from '../sdk/api/erasure-types.ts'
import type { Scenario } from './scenario.ts'
import type { Stage } from './stage.ts'

const scheme = { k: 4, m: 2 }
const chunkBytes = 128 * 1024
/** Each object makes one stripe. The other objects of the load have one chunk, and stay replicated. */
const kept = { count: 40, bytes: scheme.k * chunkBytes }
const keptBytes = kept.count * kept.bytes
/** Until the kill, this repair rate stretches the conversion over several seconds. */
const slowRate = 8 * 1024 * 1024
/** The share of the data that is converted at the kill. */
const killShare = 0.25

function conversionOf({ store, load, signal }: Stage): Promise<ErasureStatus> {
  return store.erasure.status(load.bucket, { signal })
}

function untilCoded(stage: Stage, what: string, bytes: number): Promise<ErasureStatus> {
  return stage.poll(what, async () => {
    const status = await conversionOf(stage)
    const blocked = status.buckets[0]?.blocked
    return status.codedBytes >= bytes ? status : blocked || `${status.codedBytes} of ${bytes} bytes are coded`
  })
}

/** The nodes of m data members of a sealed stripe. Their zones differ, so that the failure is not that of a zone. */
async function victimsOf(stage: Stage, seed: number): Promise<string[]> {
  const { store, load, signal } = stage
  for (const name of load.keptNames) {
    const member = (await store.stat(load.bucket, name, { signal })).chunks.find(({ stripe }) => stripe !== undefined)
    if (member === undefined) continue
    const data = (await store.chunks.stat(member.id, { signal })).stripeDetails?.members.slice(0, scheme.k) ?? []
    const first = seed % scheme.k
    const places = [...data.slice(first), ...data.slice(0, first)].flatMap(({ replicas }) =>
      replicas.filter(({ state }) => state === 'current'),
    )
    const nodes = [...new Map(places.map(({ zone, node }) => [zone, node])).values()]
    if (nodes.length >= scheme.m) return nodes.slice(0, scheme.m)
  }
  throw new StoreError('CONDITION_FAILED', 'no object of the drill is in a stripe, although the status counts some')
}

/** A corrupt or lost chunk fails the drill at once. A chunk that was just written may still lack a replica. */
async function verifyStripes(stage: Stage): Promise<void> {
  const { store, signal } = stage
  const found = await stage.poll('"fsck --deep" finds every stripe complete', async () => {
    const fsck = await store.admin.fsck({ deep: true, signal })
    const isOpen = fsck.verdict === 'degraded' || (fsck.verdict === 'whole' && fsck.copiesUnread > 0)
    return isOpen ? `${fsck.short} chunks are under-replicated, and ${fsck.copiesUnread} replicas were not read` : fsck
  })
  if (found.verdict === 'whole') stage.step(`"fsck --deep" verified the data and parity of ${found.stripes} stripes`)
  else stage.failures.push(`"fsck --deep" reports "${found.verdict}"`)
}

async function play(stage: Stage, seed: number): Promise<void> {
  const { store, load, signal } = stage
  await store.admin.repair.set({ rateMax: slowRate }, { signal })
  await store.erasure.set(load.bucket, formatScheme(scheme), { afterMs: 0, signal })
  stage.step(`began to convert ${kept.count} objects to ${formatScheme(scheme)} stripes`)
  const before = await untilCoded(stage, 'the conversion is under way', keptBytes * killShare)
  const nodes = await victimsOf(stage, seed)
  await stage.act('kill', nodes)
  const pendingBytes = keptBytes - (await conversionOf(stage)).codedBytes
  const figures = {
    scheme: formatScheme(scheme),
    nodes,
    stripesAtKill: before.stripes,
    pendingBytesAtKill: pendingBytes,
  }
  stage.conversion = { ...figures, stripesAtEnd: null }
  if (pendingBytes <= 0) stage.failures.push('the conversion had ended before the kill')
  await store.admin.repair.set({ rateMax: null }, { signal })
  await stage.healed('node')
  const after = await untilCoded(stage, 'the conversion has ended on the remaining nodes', keptBytes)
  stage.conversion = { ...figures, stripesAtEnd: after.stripes }
  stage.step('the conversion has ended on the remaining nodes')
  await verifyStripes(stage)
}

export const loseStripeNodes: Scenario = {
  name: 'lose-stripe-nodes',
  title: 'Lose two nodes during erasure coding',
  about:
    'SIGKILL of two storage nodes that stay down, while a bucket is converted to 4+2 stripes: clients continue, and the missing members are rebuilt and verified',
  needs: ['kill'],
  recorded: true,
  // Whichever two nodes die, six remain with at most two in a zone, so stripes can still be made and rebuilt.
  cluster: { meta: 1, storage: 8, zones: 4, chunkBytes },
  // Two replicas, as the default write concern acknowledges them, may be on the two victims.
  load: { kept, write: 'all' },
  // The targets are known only once a stripe exists.
  selectTargets: () => ({ storage: [], meta: [] }),
  play: (stage, _hit, seed) => play(stage, seed),
}
