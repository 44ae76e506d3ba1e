/** Runs one pass over both listings, and saves its cursor every second. */

import { Checkpoints } from '../../../core/migration/checkpoints.ts'
import { type BucketCount, EvidenceCollector, type SourceReport } from '../../../core/migration/evidence.ts'
import { isAnswered } from '../../../core/migration/passes.ts'
import { RateMeter } from '../../../core/migration/progress.ts'
import { asStoreError, StoreError } from '../../../model/errors.ts'
import {
  type Amount,
  emptyTally,
  type EndedPass,
  type MigrationSpec,
  type MigrationState,
  type Pass,
} from '../../../model/replication/migration.ts'
import type { CreateDigest } from '../../../ports/compute/digests.ts'
import type { Crypto } from '../../../ports/security/crypto.ts'
import type { ImportSession } from '../../../sdk/api/replication/replica-types.ts'
import { Scope, sleep } from '../../../sdk/call/scope.ts'
import type { Site } from '../../copy/types.ts'
import type { JobEnv } from '../../jobs/types.ts'
import { applyFirst, sourceSettings } from '../settings.ts'
import type { Source } from '../source.ts'
import { compareListings } from './compare.ts'
import type { ParkedNotes } from './parked.ts'
import { type Pool, withPool } from './pool.ts'
import type { LargeBodies } from './reading.ts'
import { needsWork, runStep, type StepParts } from './steps.ts'

export interface PassParts {
  readonly env: JobEnv
  readonly crypto: Crypto
  readonly createDigest?: CreateDigest | undefined
  readonly largeBodies?: LargeBodies | undefined
  readonly spec: MigrationSpec
  readonly destination: Site
  readonly session: ImportSession
  readonly parked: ParkedNotes
  /** Waits for a share of what all migrations of this replicator may do at once. */
  readonly turn: (signal: AbortSignal) => Promise<() => void>
  readonly sourceFor: (signal: AbortSignal) => Source
  /** Stores the notes so far, and then these parts of the state. */
  readonly save: (change: Pick<MigrationState, 'pass' | 'total' | 'progress'>) => Promise<void>
  readonly signal: AbortSignal
}

const saveMs = 1000

class PassRun {
  readonly #parts: PassParts
  readonly #pass: Pass
  readonly #checkpoints: Checkpoints
  readonly #meter = new RateMeter()
  /** The first pass and each proof pay for a second listing, which shows whether the first can have gaps. */
  readonly #mustBeComplete: boolean
  /** A pass that only catches up trusts one listing, unless the last pass had reason not to. */
  readonly #crossChecks: boolean
  readonly #collector: EvidenceCollector
  #countBefore: BucketCount | undefined
  #report: SourceReport | undefined
  #total: Amount | undefined
  /** Read for versions that are still in flight. */
  #movingBytes = 0

  constructor(parts: PassParts, pass: Pass, state: MigrationState) {
    const { total, last } = state
    this.#crossChecks = !isAnswered(state, parts.spec.request) || last?.tally.recovered !== 0 || last.tally.parked > 0
    this.#collector = new EvidenceCollector(pass.cursor?.key)
    this.#parts = parts
    this.#pass = pass
    this.#total = total
    this.#mustBeComplete = last === undefined || pass.kind === 'proof'
    this.#checkpoints = new Checkpoints(pass.cursor, pass.tally)
  }

  async run(): Promise<EndedPass> {
    const { env, spec, signal } = this.#parts
    const scope = new Scope(env.clock, { signal }, 'migrate')
    const saving = this.#keepSaving(scope.signal).catch((error: unknown) => scope.abort(asStoreError(error, 'save')))
    // Without a total, the progress only lacks the time that is left.
    const counting = this.#total ?? this.#count(scope.signal).catch(() => undefined)
    try {
      await withPool(env.clock, { size: spec.concurrency, signal: scope.signal }, (pool) => this.#walk(pool))
    } finally {
      scope.abort(new StoreError('CANCELLED', 'the pass has ended'))
      await Promise.all([saving, Promise.resolve(counting)])
      scope.close()
    }
    const { cursor: _, ...pass } = this.#pass
    const ended = { ...pass, tally: this.#checkpoints.ended, endedMs: env.clock.wallMs() }
    const circumstances = { isStopped: pass.kind === 'proof', before: this.#countBefore }
    return { ...ended, evidence: this.#report && this.#collector.judge(ended.tally, this.#report, circumstances) }
  }

  async #stepParts({ signal }: Pool): Promise<Omit<StepParts, 'onBytes'>> {
    const { spec, destination, sourceFor } = this.#parts
    const source = sourceFor(signal)
    const { config } = await sourceSettings(source, { from: spec.source.bucket, to: destination.bucket }, 'first')
    const has = await applyFirst(destination, config, signal)
    // The source may enable versioning during the pass, and an off-site copy carries ids without it.
    let current = Promise.resolve(has)
    const needVersioning: StepParts['needVersioning'] = async (versioning) => {
      if (config.versioning !== undefined) return
      current = current.then((one) =>
        one.versioning === 'Enabled' || one.versioning === versioning
          ? one
          : applyFirst(destination, { versioning }, signal),
      )
      await current
    }
    return {
      ...this.#parts,
      source,
      signal,
      pass: this.#pass,
      crossChecks: this.#crossChecks,
      hasLocks: config.objectLock !== undefined,
      encryptsAll: has.encryption !== undefined,
      needVersioning,
    }
  }

  async #walk(pool: Pool): Promise<void> {
    const parts = await this.#stepParts(pool)
    const { source, destination, env, signal } = parts
    const { cursor } = this.#pass
    if (this.#mustBeComplete) await pool.add(() => source.checkOrder())
    if (this.#crossChecks && cursor === undefined) this.#countBefore = await source.count()
    for await (const step of compareListings({
      entries: source.entries(cursor, this.#crossChecks),
      destination,
      cursor,
      clock: env.clock,
      signal,
    })) {
      if (step.kind === 'mark') {
        this.#checkpoints.mark(step.cursor)
        continue
      }
      const end = this.#checkpoints.begin()
      const listed = step.kind === 'unlisted' ? {} : this.#collector.add(step.entry)
      if (!needsWork(step, this.#pass)) {
        end(listed)
        continue
      }
      await pool.add(async () => {
        let moved = 0
        const onBytes = (bytes: number): void => {
          moved += bytes
          this.#movingBytes += bytes
        }
        const release = await this.#parts.turn(signal)
        end({ ...listed, ...(await runStep({ ...parts, onBytes }, step).finally(release)) })
        this.#movingBytes -= moved
      })
    }
    if (this.#crossChecks) this.#report = await source.report()
  }

  /** A second listing runs ahead of the first copy. */
  async #count(signal: AbortSignal): Promise<void> {
    await sleep(this.#parts.env.clock, saveMs, signal)
    const total = { versions: 0, bytes: 0 }
    for await (const page of this.#parts.sourceFor(signal).pages()) {
      total.versions += page.length
      for (const { size } of page) total.bytes += size
    }
    this.#total = total
  }

  #progress(): MigrationState['progress'] {
    const { versions, bytes } = this.#checkpoints.ended
    const done = { versions, bytes: bytes + this.#movingBytes }
    return { done, perSecond: this.#meter.sample(this.#parts.env.clock.monotonicMs(), done) }
  }

  async #keepSaving(signal: AbortSignal): Promise<never> {
    const { env, save } = this.#parts
    this.#progress()
    for (;;) {
      await sleep(env.clock, saveMs, signal)
      await save({
        pass: { ...this.#pass, ...this.#checkpoints.passed },
        total: this.#total,
        progress: this.#progress(),
      })
    }
  }
}

/** A pass of release 0.4 has neither counted keys nor cross-checked its listing, so it begins again. */
async function resumable({ sourceFor, signal }: PassParts, pass: Pass): Promise<Pass> {
  const { cursor, tally } = pass
  if (cursor !== undefined && Object.hasOwn(tally, 'keys') && (await sourceFor(signal).canResumeAt(cursor))) return pass
  return { ...pass, cursor: undefined, tally: emptyTally }
}

export async function runPass(parts: PassParts, pass: Pass, state: MigrationState): Promise<EndedPass> {
  return new PassRun(parts, await resumable(parts, pass), state).run()
}
