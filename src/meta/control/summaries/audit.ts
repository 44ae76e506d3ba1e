/** Counts the chunk records of one consistent state again, and compares the result with its summaries. */

import { crc32c } from '../../../base/crc32c.ts'
import { decode, type Schema, text } from '../../../base/schema.ts'
import { keyParts, keys, prefixEnd } from '../../../core/meta/schema/keys.ts'
import { rawChunkRecord } from '../../../core/meta/schema/records.ts'
import { erasureKeyParts, erasureKeys, memberIds, stripeRecord } from '../../../core/meta/stripes/schema.ts'
import {
  addToCount,
  type Count,
  countRecord,
  placementOfKey,
  placementsKey,
  placementsRecord,
} from '../../../core/meta/summaries/placements.ts'
import { summariesKey, summariesRecord, summaryKey, type SummaryStore } from '../../../core/meta/summaries/schema.ts'
import { countedNodeKey, irregularKey, stripeCountOf } from '../../../core/meta/summaries/stripe-counts.ts'
import { countChunk } from '../../../core/meta/summaries/summarize.ts'
import { keyName, noValue } from '../../../core/meta/view.ts'
import type { MetaQueries } from '../../state/queries.ts'
import { countEntries, pagesOf } from './read.ts'
import { DigestAudit } from './digest-audit.ts'
import { spanKey } from '../../../core/meta/summaries/digests.ts'

const mismatchesMax = 20
const indexNames = { c: 'replicas that are being written', d: 'replicas pending deletion', i: 'irregular stripes' }

/** Called after each page, with its number of chunks. */
type Step = (chunks: number) => Promise<void>

function withKey(sum: number, key: Uint8Array): number {
  return (sum + crc32c(key) + 1) % 2 ** 48
}

/** Keeps the counts, but only a checksum of each index, so that its size is bounded. */
class Recount implements SummaryStore {
  readonly records = new Map<string, { readonly key: Uint8Array; readonly value: unknown }>()
  readonly sums = new Map<string, number>()

  get<T>(key: Uint8Array, _schema: Schema<T>): T | undefined {
    return this.records.get(keyName(key))?.value as T | undefined
  }

  put<T>(key: Uint8Array, _schema: Schema<T>, value: T): void {
    const name = keyName(key)
    const letter = name.charAt(1)
    if (letter in indexNames) this.sums.set(letter, withKey(this.sums.get(letter) ?? 0, key))
    else this.records.set(name, { key: this.records.get(name)?.key ?? Uint8Array.from(key), value })
  }

  del(key: Uint8Array): void {
    this.records.delete(keyName(key))
  }
}

export interface AuditResult {
  readonly mismatches: readonly string[]
  /** Counting has stopped at the limit of placements, but they would fit now. */
  readonly fitsAgain: boolean
}

/** Undefined if the state has no complete summaries. */
export async function auditSummaries(
  state: MetaQueries,
  step: Step = async () => {},
): Promise<AuditResult | undefined> {
  if ((await state.record(summariesKey, summariesRecord))?.phase !== 'ready') return undefined
  const recount = new Recount()
  const digests = new DigestAudit()
  for await (const page of pagesOf(state, keys.chunk(0), prefixEnd('c'))) {
    for (const { key, value } of page) {
      const [id, chunk] = [keyParts.chunk(key), decode(rawChunkRecord, value)]
      countChunk(recount, id, undefined, chunk)
      digests.addChunk(id, chunk.replicas)
    }
    await step(page.length)
  }
  await countStripes(state, recount, step)
  const hasOverflowed = (await state.record(placementsKey, placementsRecord))?.hasOverflowed === true
  const fitsAgain = hasOverflowed && !recount.get(placementsKey, placementsRecord)?.hasOverflowed
  recount.del(placementsKey)
  const mismatches = hasOverflowed ? [] : await wrongCounts(state, recount)
  for (const [letter, name] of Object.entries(indexNames)) {
    const start = summaryKey(letter, 0)
    let sum = 0
    for await (const page of pagesOf(state, start, Uint8Array.of(...start, 0xff))) {
      for (const { key } of page) sum = withKey(sum, key)
      await step(0)
    }
    if (sum !== (recount.sums.get(letter) ?? 0)) mismatches.push(`the index of ${name} differs from the records`)
  }
  for await (const page of pagesOf(state, spanKey(0, 0, 0), prefixEnd('$'))) {
    for (const entry of page) digests.addSpan(entry)
    await step(0)
  }
  const { wrongDisks } = digests
  if (wrongDisks.length > 0) mismatches.push(`the digests of disk ${wrongDisks.join(', ')} differ from the records`)
  return { mismatches, fitsAgain }
}

async function countStripes(state: MetaQueries, recount: Recount, step: Step): Promise<void> {
  const nodes = new Map<string, string>()
  for await (const page of pagesOf(state, countedNodeKey(0), countedNodeKey(Number.MAX_SAFE_INTEGER))) {
    for (const { key, value } of page) nodes.set(keyName(key), decode(text, value))
  }
  for await (const page of pagesOf(state, erasureKeys.stripe(0), prefixEnd('Z'))) {
    for (const { key, value } of page) {
      const [id, record] = [erasureKeyParts.stripe(key), decode(stripeRecord, value)]
      const chunks = await state.chunks(memberIds(record))
      const counted = stripeCountOf(record, chunks, (disk) => nodes.get(keyName(countedNodeKey(disk))) ?? '')
      if (counted === undefined) recount.put(irregularKey(id), noValue, true)
      else addToCount(recount, counted.key, 1, id, counted.bytes)
    }
    await step(0)
  }
}

async function wrongCounts(state: MetaQueries, recount: Recount): Promise<string[]> {
  const wrong: string[] = []
  const show = (one: Count | undefined): string =>
    one === undefined ? 'none' : `${one.count} with ${one.bytes} bytes and ids from ${one.first} to ${one.last}`
  const report = (key: Uint8Array, kept: Count | undefined): void => {
    if (wrong.length === mismatchesMax) return
    wrong.push(
      `${describe(key)}: the summary has ${show(kept)}, the records have ${show(recount.get(key, countRecord))}`,
    )
  }
  for (const { key, value } of await countEntries(state)) {
    const [kept, found] = [decode(countRecord, value), recount.get(key, countRecord)]
    const isRight =
      kept.count === found?.count && kept.bytes === found.bytes && kept.first <= found.first && kept.last >= found.last
    if (!isRight) report(key, kept)
    recount.del(key)
  }
  for (const { key } of recount.records.values()) report(key, undefined)
  return wrong
}

function describe(key: Uint8Array): string {
  const placement = placementOfKey(key)
  if (placement.kind === 'replicas') return `${placement.state} replicas on disk ${placement.disk}`
  if (placement.kind === 'stripes') return `${placement.k}+${placement.m} stripes on ${placement.nodes.join(', ')}`
  return `${placement.use} chunks on disks [${placement.disks.join(', ')}] with replication factor ${placement.copies}`
}
