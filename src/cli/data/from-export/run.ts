/**
 * `holdfast sync DIR`: stores the objects of an export again, under their own buckets and keys (docs/RULES.md, export
 * rule 11). It follows the export's list, and never walks its folders.
 */

import { opendir, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { Semaphore } from '../../../base/async/semaphore.ts'
import { isStoreError, StoreError } from '../../../model/errors.ts'
import { ownNames, volumesFolder } from '../../../model/rescue/export-names.ts'
import { type Run, warn } from '../../context.ts'
import { Failures } from '../../failures.ts'
import { plural, showBytes, showName } from '../../format.ts'
import { type PutFlags, putOptions } from '../../put-options.ts'
import { Filter, type FilterFlags } from '../filter.ts'
import { smallFileBytes } from '../local/small-files.ts'
import { forEachBounded, Spool } from '../transfer/bounded.ts'
import { ignoreNotFound } from '../transfer/copy.ts'
import { currentLines, examineList, type FileLine, type Line, type ListFacts } from './list.ts'
import { verdictOf } from './marker.ts'
import { storeObject, storeVolume, type Upload } from './store-file.ts'

export interface ImportFlags extends Pick<PutFlags, 'replicas' | 'write'>, FilterFlags {
  readonly yes?: boolean
  readonly dryRun?: boolean
}

const objectsAtOnce = 128
const largeAtOnce = 16

async function isEmptyFolder(path: string): Promise<boolean> {
  const folder = await opendir(path).catch(() => undefined)
  try {
    return (await folder?.read()) === null
  } finally {
    await folder?.close()
  }
}

class Import {
  /** `notExported` counts the objects that the export could not read. They are among the `failed`. */
  readonly totals = { copied: 0, copiedBytes: 0, same: 0, failed: 0, notExported: 0, newBuckets: 0 }
  readonly failures: Failures
  readonly #upload: Upload
  readonly #filter: Filter
  readonly #buckets = new Map<string, Promise<void>>()
  readonly #large = new Semaphore(largeAtOnce)

  constructor(upload: Upload, filter: Filter) {
    this.#upload = upload
    this.#filter = filter
    this.failures = new Failures('sync', (text) => {
      upload.progress.end()
      upload.run.surroundings.stderr.write(`holdfast: ${text}\n`)
    })
  }

  async run(facts: ListFacts): Promise<void> {
    const { run, root, progress } = this.#upload
    const { signal } = run.limits
    // Each volume has a progress line and large buffers of its own, so they come last, one by one.
    const volumes = new Spool<FileLine>()
    try {
      await forEachBounded(currentLines(root, facts, signal), objectsAtOnce, signal, async (line, inner) => {
        if (!this.#filter.selects(`${line.bucket}/${line.key}`)) return
        if (line.outcome !== 'failed' && line.bucket === volumesFolder) volumes.push(line)
        else await this.#attempt(line, inner)
      })
      // The list has no line for an empty bucket.
      for (const name of await readdir(root)) {
        const isBucket = /^(?!.*\.\.)[a-z\d][a-z\d.-]{1,61}[a-z\d]$/.test(name) && this.#filter.selects(`${name}/`)
        if (isBucket && (await isEmptyFolder(join(root, name)))) await this.#ensureBucket(name)
      }
      progress.end()
      for await (const line of volumes) await this.#attempt(line, signal)
    } finally {
      progress.end()
      volumes.close()
    }
  }

  async #attempt(line: Line, signal: AbortSignal): Promise<void> {
    try {
      if (line.outcome !== 'failed') return await this.#store(line, signal)
      this.totals.notExported++
      throw new StoreError('DATA_LOST', `the export could not read it: ${showName(line.reason)}`)
    } catch (error) {
      this.failures.add(`${line.bucket}/${line.key}`, error, signal)
      this.totals.failed++
    }
  }

  async #store(line: FileLine, signal: AbortSignal): Promise<void> {
    const { run, progress, dryRun } = this.#upload
    const isVolume = line.bucket === volumesFolder
    if (!isVolume) await this.#ensureBucket(line.bucket)
    const release = line.size > smallFileBytes ? await this.#large.acquire(1, signal) : undefined
    const outcome = await (isVolume ? storeVolume : storeObject)(this.#upload, line, signal).finally(release)
    this.totals[outcome]++
    if (!isVolume) progress.add(0, `${this.totals.copied} copied, ${this.totals.same} unchanged`)
    if (outcome === 'same') return
    this.totals.copiedBytes += line.size
    if (dryRun && !run.json) run.print(`copy  ${showName(`${line.bucket}/${line.key}`)}  ${showBytes(line.size)}`)
  }

  #ensureBucket(name: string): Promise<void> {
    const making = this.#buckets.get(name) ?? this.#makeBucket(name)
    this.#buckets.set(name, making)
    return making
  }

  async #makeBucket(name: string): Promise<void> {
    const { run, dryRun } = this.#upload
    if ((await run.store.buckets.get(name, run.limits).catch(ignoreNotFound)) !== undefined) return
    try {
      if (!dryRun) await run.store.buckets.create(name, run.limits)
      this.totals.newBuckets++
    } catch (error) {
      if (!isStoreError(error) || error.code !== 'ALREADY_EXISTS') throw error
    }
  }
}

function describe({ copied, copiedBytes, same, failed, newBuckets }: Import['totals']): string {
  const parts = [`copied: ${copied} (${showBytes(copiedBytes)})`, `unchanged: ${same}`]
  if (newBuckets > 0) parts.push(`new buckets: ${newBuckets}`)
  if (failed > 0) parts.push(`failed: ${failed}`)
  return parts.join(', ')
}

/** Throws after its report unless the cluster has every selected object of a complete export. */
export async function importExport(run: Run, root: string, flags: ImportFlags): Promise<void> {
  const { replicas, write } = putOptions(flags)
  const filter = new Filter(flags)
  const dryRun = flags.dryRun === true
  const verdict = await verdictOf(root)
  const facts = await examineList(root, run.limits.signal)
  const progress = run.progress('sync', 0)
  const job = new Import(
    { run, root, options: { replicas, write }, progress, isForced: flags.yes === true, dryRun },
    filter,
  )
  const { totals, failures } = job
  try {
    await job.run(facts)
  } catch (error) {
    if (totals.copied > 0) run.surroundings.stderr.write(`holdfast: stopped after ${describe(totals)}\n`)
    throw error
  }
  const { damagedLines } = facts
  const isIncomplete = verdict === 'incomplete' || !facts.isSorted
  const losses = [
    ...(totals.failed > 0 ? [`${plural(totals.failed, 'object')} could not be stored (see above)`] : []),
    ...(damagedLines > 0 ? [`${ownNames.list} has ${plural(damagedLines, 'damaged line')}`] : []),
    ...(isIncomplete ? ['the export was interrupted or incomplete, so it may lack objects'] : []),
  ]
  const rest = 'An export has no users, bucket settings, ACLs, object locks or older versions. Set up what you need.'
  run.result(
    { source: root, dryRun, ...totals, damagedLines, complete: losses.length === 0 },
    `${dryRun ? 'would be ' : ''}${describe(totals)}\n${rest}`,
  )
  if (totals.copied + totals.same + totals.failed === 0 && flags.rules !== undefined)
    warn(run.surroundings, '--include and --exclude select no object: they see names such as BUCKET/KEY')
  if (verdict === 'unknown' && !isIncomplete)
    warn(run.surroundings, 'the release that wrote this export did not record whether it was complete')
  if (losses.length === 0) return
  const isLost = isIncomplete || damagedLines + totals.notExported > 0
  const advice = isLost ? '. Repeat the export with all disks, and then this command' : ''
  throw new StoreError(isLost ? 'DATA_LOST' : (failures.first?.code ?? 'IO'), losses.join(', and ') + advice)
}
