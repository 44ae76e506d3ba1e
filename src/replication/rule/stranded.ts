/**
 * Finds the writes of a former primary that never reached the new one. It lists them, and keeps them as non-current versions.
 * It compares both buckets, because the former primary's feed may have been trimmed or restored.
 */

import { StoreError } from '../../model/errors.ts'
import { quote } from '../../model/names.ts'
import type { FlowDirection } from '../../model/replication/jobs.ts'
import type { ReplicaVersion } from '../../model/replication/pairing.ts'
import { sideOfSequence, timeOfSequence } from '../../model/replication/sequence.ts'
import { versionIdAt } from '../../core/meta/objects/versions.ts'
import { allFields, hasSeen } from '../../model/replication/stamps.ts'
import { compareSites } from '../copy/compare.ts'
import { copyVersion } from '../copy/copy-version.ts'
import type { Comparison, Link } from '../copy/types.ts'
import { UnstampedMerges } from '../copy/unstamped.ts'
import { KeyQueue } from '../flow/key-queue.ts'
import { isObjectError } from '../flow/step.ts'
import { openLink, type RuleContext } from './context.ts'
import { isPending } from './rule.ts'

export interface Cut {
  /** The former primary is the source of this direction. */
  readonly direction: FlowDirection
  /** The new primary got all changes before this time. If it lacks such a version, its own clients removed it. */
  readonly completeToMs: number
  /** The new primary's own writes begin at this time. */
  readonly promotedMs: number
}

/** What a stranded note records in its `data`. */
export type StrandedKind = 'put' | 'delete-marker' | 'delete' | 'update'

function writtenMs({ sequence, modifiedMs }: ReplicaVersion): number {
  return Math.max(timeOfSequence(sequence), modifiedMs)
}

class Rescue {
  readonly #rule: RuleContext
  readonly #link: Link
  readonly #cut: Cut
  #versioning: Promise<void> | undefined
  /** The first write that could not be kept, and why. */
  failure: string | undefined

  constructor(rule: RuleContext, link: Link, cut: Cut) {
    this.#rule = rule
    this.#link = link
    this.#cut = cut
  }

  async handle({ kind, source, destination }: Comparison): Promise<void> {
    if ((source ?? destination).isLocal === true) return
    if (source === undefined) return this.#listDelete(destination)
    try {
      if (kind !== 'attributes') {
        // A late legal hold protects a version that the new primary has deleted meanwhile.
        const changedMs = Math.max(writtenMs(source), timeOfSequence(source.updated))
        if (changedMs >= this.#cut.completeToMs || this.#wasNeverSent(source)) await this.#keep(source)
      } else if (source.updated > destination.updated || this.#mayBeUnsent(source, destination)) {
        const { outcome } = await copyVersion(this.#link, source, { updateOnly: true })
        if (outcome !== 'applied') return
        await this.#list(source, 'update', 'its tags or lock changed; the change is applied now')
      }
    } catch (error) {
      if (!isObjectError(error)) throw error
      this.failure ??= `${quote(source.key)}: ${error.message}`
      await this.#list(source, kind === 'attributes' ? 'update' : 'put', `not kept: ${error.message}`)
    }
  }

  /** Finds a write whose date is too old, because the former primary's time was set back. */
  #wasNeverSent({ sequence }: ReplicaVersion): boolean {
    const passed = this.#rule.progress.state.passed?.[this.#cut.direction] ?? Infinity
    return sequence > passed && sideOfSequence(sequence) !== this.#link.session.pairing.side
  }

  /** A later change at the new primary does not replace a lock that it had not seen. */
  #mayBeUnsent(source: ReplicaVersion, destination: ReplicaVersion): boolean {
    if (source.stamps && destination.stamps) return !hasSeen(destination.stamps, source.stamps, allFields)
    return timeOfSequence(source.updated) >= this.#cut.completeToMs
  }

  async #keep(version: ReplicaVersion): Promise<void> {
    await (this.#versioning ??= this.#allowVersions())
    await copyVersion(this.#link, version)
    const [kind, what] = version.isDeleteMarker ? (['delete-marker', 'a delete'] as const) : (['put', 'a put'] as const)
    await this.#list(version, kind, `${what}; kept as a non-current version`)
  }

  /** With suspended versioning, a bucket can keep old versions while its clients' writes still replace each other. */
  async #allowVersions(): Promise<void> {
    const { destination, signal } = this.#link
    const { buckets } = destination.store
    if ((await buckets.get(destination.bucket, { signal })).config.versioning !== undefined) return
    await buckets.configure(destination.bucket, { versioning: 'Suspended' }, { signal })
  }

  async #listDelete(version: ReplicaVersion): Promise<void> {
    const { spec, progress } = this.#rule
    // In any other copy, a version that the source lacks proves no delete.
    if (!spec.deletes || !progress.state.isMirror || writtenMs(version) >= this.#cut.promotedMs) return
    const { source, signal } = this.#link
    const own = await source.store.replica.version(source.bucket, { key: version.key, versionId: 'null' }, { signal })
    // An interrupted rescue has already kept that null version under an id.
    if (own?.sequence === version.sequence) return
    await this.#list({ ...version, size: 0 }, 'delete', 'a permanent delete; not applied')
  }

  async #list(version: ReplicaVersion, kind: StrandedKind, reason: string): Promise<void> {
    const { key, sequence, size, modifiedMs } = version
    const { env, job, progress } = this.#rule
    const versionId = version.isForeign === true ? version.versionId : versionIdAt(sequence)
    // The notes are limited in number, and the log is not.
    env.log.warn('write stranded by a failover', { bucket: job.bucket, key, versionId, reason })
    await progress.addNote({ kind: 'stranded', key, versionId, bytes: size, timeMs: modifiedMs, reason, data: kind })
  }
}

/** Returns false if an operator gave up on writes that cannot be kept. Without that word, such a write is an error. */
export async function rescueStranded(rule: RuleContext, cut: Cut): Promise<boolean> {
  const { job, spec, progress, signal } = rule
  const link = await openLink(rule, cut.direction, true)
  const merges = new UnstampedMerges()
  link.merge = (object) => merges.merge({ link, back: undefined, seenToMs: cut.promotedMs }, object)
  const rescue = new Rescue(rule, link, cut)
  const queue = new KeyQueue()
  for await (const comparison of compareSites(link.source, link.destination, { prefix: spec.prefix, signal })) {
    await rule.traffic.admitListing(cut.direction, signal)
    if (comparison.kind === 'equal') continue
    await queue.add((comparison.source ?? comparison.destination).key, () => rescue.handle(comparison))
  }
  await queue.drain()
  await progress.save()
  if (rescue.failure === undefined) return true
  if (isPending(spec, progress.state, 'force')) return false
  const advice = `remove the cause, or give it up with "holdfast replication resume ${job.bucket} --force"`
  throw new StoreError('CONDITION_FAILED', `cannot keep a write of the former primary, ${rescue.failure}; ${advice}`)
}
