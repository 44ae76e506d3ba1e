/** The checks of stripes. Those named `check...` hold at all times and throw. The others hold after healing. */

import { equalBytes } from '../../base/bytes.ts'
import { keys } from '../../core/meta/schema/keys.ts'
import { bucketRecord, nodeRecord } from '../../core/meta/schema/records.ts'
import { bucketErasureRecord, erasureKeys, memberIds, type StripeRecord } from '../../core/meta/stripes/schema.ts'
import type { Scheme } from '../../model/erasure/scheme.ts'
import type { ChunkId } from '../../model/ids.ts'
import { expectedParity, expectedSaving } from './parity.ts'
import type { PlacedDisk, Truth } from './truth.ts'

/** A member of a new stripe, and the disk that its command names. */
export interface NamedMember {
  readonly id: ChunkId
  readonly disk: number
}

/** What is wrong, or undefined. */
export type Problem = string | undefined

/** No node may have more than m members, nor may one of several zones. */
function spreadProblem(
  truth: Truth,
  stripe: StripeRecord,
  nodes: readonly string[],
  disks: readonly unknown[],
): Problem {
  const m = stripe.parity.length
  const most = Math.max(...nodes.map((node) => nodes.filter((other) => other === node).length))
  if (most > (stripe.byDisk === true ? m : 1)) return `${most} members share a node: ${nodes.join(', ')}`
  if (new Set(disks).size < disks.length) return `two members share a disk: ${nodes.join(', ')}`
  const zones = nodes.map((node) => truth.disks.find((one) => one.node === node)?.zone)
  const crowded = zones.find((zone) => zones.filter((other) => other === zone).length > m)
  const hasZones = new Set(truth.disks.map(({ zone }) => zone)).size > 1
  return hasZones && crowded !== undefined
    ? `zone ${crowded} has more than ${m} members: ${nodes.join(', ')}`
    : undefined
}

/** Compares the parity that can be read. `isComplete` also demands that every member can be read. */
function parityProblem(truth: Truth, stripe: StripeRecord, isComplete: boolean): Problem {
  const unreadable = memberIds(stripe).find((id) => truth.bytes(id) === undefined)
  if (isComplete && unreadable !== undefined) return `member ${unreadable} has no intact copy`
  const data = stripe.data.flatMap(({ id }) => truth.bytes(id) ?? [])
  if (data.length < stripe.data.length) return undefined
  const wrong = stripe.parity.find((id, j) => {
    const stored = truth.bytes(id)
    return stored !== undefined && !equalBytes(stored, expectedParity(data, j))
  })
  return wrong === undefined ? undefined : `parity chunk ${wrong} differs from a recomputation`
}

/** A stripe that was sealed or written lowers no chunk's tolerance, and its parity was stored and is right. */
export function checkNewStripe(truth: Truth, members: readonly NamedMember[], stripe: StripeRecord): void {
  const m = stripe.parity.length
  const nodes = members.map(({ disk }) => truth.diskRecord(disk)?.node ?? `unknown disk ${disk}`)
  const stronger = stripe.data.find(({ copies }) => copies - 1 > m)
  const absent = members.find(
    ({ id }, i) => !truth.disks.some(({ disk, node }) => node === nodes[i] && disk.everHad(id)),
  )
  const problem =
    (stronger && `the ${stronger.copies} replicas of chunk ${stronger.id} tolerated more failures`) ??
    (absent && `member ${absent.id} was never stored on disk ${absent.disk}`) ??
    spreadProblem(
      truth,
      stripe,
      nodes,
      members.map(({ disk }) => disk),
    ) ??
    parityProblem(truth, stripe, false)
  if (problem !== undefined) throw new Error(`stripe ${stripe.parity[0]} was created, but ${problem}`)
}

/** The nemesis leaves k members intact, so only a wrong delete can leave fewer. */
export function checkDecodable(truth: Truth, stripe: StripeRecord): void {
  const intact = memberIds(stripe).filter((id) => truth.holders(id).length > 0)
  if (intact.length >= stripe.data.length) return
  throw new Error(`stripe ${stripe.parity[0]} needs ${stripe.data.length} members, and has ${intact.length} intact`)
}

/** The nodes that so many replicas must span. */
function nodesFor(disks: readonly PlacedDisk[], copies: number): number {
  return Math.min(copies, new Set(disks.map(({ node }) => node)).size)
}

/** A stripe whose parity was freed has had all its replicas back. The nemesis may have destroyed all but one since. */
export function checkDropped(truth: Truth, stripe: StripeRecord): void {
  // A draining node takes no replicas, so those of a small cluster then share the other nodes.
  const staying = truth.disks.filter(({ node }) => truth.get(keys.node(node), nodeRecord)?.mode !== 'draining')
  for (const { id, copies } of stripe.data) {
    const chunk = truth.chunk(id)
    if (chunk === undefined || chunk.references === 0) continue
    const nodes = new Set(chunk.replicas.map(({ disk }) => truth.diskRecord(disk)?.node))
    if (
      chunk.copies === copies &&
      chunk.replicas.length >= copies &&
      nodes.size >= nodesFor(staying, copies) &&
      truth.holders(id).length > 0
    )
      continue
    throw new Error(`stripe ${stripe.parity[0]} lost its parity before chunk ${id} had ${copies} replicas`)
  }
}

/** Every member has exactly one copy, on a node or disk of its own, and the parity is right. */
export function stripeProblem(truth: Truth, id: ChunkId, stripe: StripeRecord): Problem {
  if (stripe.isUnsealing) return `stripe ${id} is still being unsealed`
  const members = memberIds(stripe)
  const foreign = members.find((member) => truth.chunk(member)?.stripe !== id)
  const uneven = members.find((member) => truth.holders(member).length !== 1)
  if (foreign !== undefined) return `stripe ${id}: member ${foreign} does not name it`
  if (uneven !== undefined) return `stripe ${id}: member ${uneven} has ${truth.holders(uneven).length} intact copies`
  const disks = members.map((member) => truth.holders(member)[0] as PlacedDisk)
  const nodes = disks.map(({ node }) => node)
  const problem = spreadProblem(truth, stripe, nodes, disks) ?? parityProblem(truth, stripe, true)
  return problem && `stripe ${id}: ${problem}`
}

/** A chunk that was meant to be a member is on exactly the disks that should have it. `isLive`: an object has it. */
export function leakProblem(truth: Truth, id: ChunkId, isLive: boolean): Problem {
  const chunk = truth.chunk(id)
  const stripe = truth.stripe(chunk?.stripe)
  if (chunk?.stripe !== undefined && stripe === undefined)
    return `chunk ${id} names stripe ${chunk.stripe}, which is gone`
  const isNeeded = isLive || stripe?.parity.includes(id) === true
  const listed = isNeeded ? truth.current(id).map((number) => truth.disk(number)) : []
  const extra = truth.disks.find((placed) => placed.disk.holds(id) && !listed.includes(placed))
  if (extra !== undefined)
    return `${extra.node} still stores chunk ${id}, ${isNeeded ? 'unlisted' : 'which nothing needs'}`
  if (!isNeeded) return chunk !== undefined && chunk.references > 0 ? `chunk ${id} is still referenced` : undefined
  const nodes = new Set(truth.holders(id).map(({ node }) => node)).size
  const isComplete =
    chunk !== undefined && truth.holders(id).length >= chunk.copies && nodes === nodesFor(truth.disks, chunk.copies)
  return isComplete ? undefined : `chunk ${id} is intact on ${nodes} nodes, and wants ${chunk?.copies}`
}

/** The bucket's totals and its index of stripes agree with the stripe records. `ids` has every possible stripe id. */
export function checkTotals(truth: Truth, name: string, ids: readonly ChunkId[]): void {
  const bucket = truth.get(keys.bucket(name), bucketRecord)?.number ?? 0
  const expected = { stripes: 0, codedBytes: 0, savedBytes: 0, unsealingBytes: 0 }
  for (const id of ids) {
    const stripe = truth.stripe(id)
    const isIndexed = truth.peek(erasureKeys.bucketStripe(bucket, id)) !== undefined
    if (isIndexed !== (stripe !== undefined)) throw new Error(`the index and the records disagree on stripe ${id}`)
    if (stripe === undefined) continue
    expected.stripes++
    expected[stripe.isUnsealing ? 'unsealingBytes' : 'codedBytes'] += stripe.data.reduce(
      (sum, one) => sum + one.length,
      0,
    )
    if (!stripe.isUnsealing) expected.savedBytes += expectedSaving(stripe.data, stripe.parity.length)
  }
  const stored = truth.get(erasureKeys.bucket(bucket), bucketErasureRecord)
  for (const field of ['stripes', 'codedBytes', 'savedBytes', 'unsealingBytes'] as const) {
    if ((stored?.[field] ?? 0) === expected[field]) continue
    throw new Error(
      `bucket ${name} records ${stored?.[field]} as ${field}, but its stripes add up to ${expected[field]}`,
    )
  }
}

/** No m of an object's replicated chunks, nor up to k, would make a stripe that saves space. */
export function conversionProblem(truth: Truth, chunks: readonly ChunkId[], { k, m }: Scheme): Problem {
  const left = chunks
    .flatMap((id) => {
      const chunk = truth.chunk(id)
      return chunk === undefined || chunk.stripe !== undefined || chunk.copies - 1 > m ? [] : { ...chunk, id }
    })
    .sort((a, b) => b.length - a.length)
  for (let first = 0; first + m <= left.length; first++) {
    const group = left.slice(first, first + k)
    if (expectedSaving(group, m) <= 0) continue
    return `chunks ${group.map(({ id, length }) => `${id} (${length} bytes)`).join(', ')} are not converted`
  }
  return undefined
}
