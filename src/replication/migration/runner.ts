/** Runs the job of a migration: one pass after another, until an operator finishes or cancels it. */

import type { CreateDigest } from '../../ports/compute/digests.ts'
import { Semaphore } from '../../base/async/semaphore.ts'
import { afterPass, isAnswered, nextPass } from '../../core/migration/passes.ts'
import { asStoreError, type ErrorCode } from '../../model/errors.ts'
import type { MigrationSpec, MigrationState } from '../../model/replication/migration.ts'
import { sleep } from '../../sdk/call/scope.ts'
import type { JobRun, JobRunner } from '../jobs/types.ts'
import type { S3Env } from '../s3/connection.ts'
import type { S3Reader } from '../s3/reader.ts'
import { withReader } from './connect.ts'
import { credentialsOf, flowOf, specOf, stateOf } from './job.ts'
import { ParkedNotes } from './pass/parked.ts'
import { type PassParts, runPass } from './pass/pass.ts'
import { Source, TraitsFound } from './source.ts'

/** The run is still restarted after these, but a command that waits for it reports them. */
const needsOperator: readonly ErrorCode[] = [
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
  'TLS_FAILED',
  'NOT_FOUND',
  'QUOTA_EXCEEDED',
  'NO_SPACE',
  'USAGE',
  'CONDITION_FAILED',
  'INVALID_ARGUMENT',
  'CORRUPT',
]

/** A version takes one `concurrency`-th of these, so that many buckets need no more memory and connections than one. */
const sharesInAll = 65_536

class MigrationRun {
  readonly #run: JobRun
  readonly #spec: MigrationSpec
  readonly #parked: ParkedNotes
  #state: MigrationState

  constructor(run: JobRun, parked: ParkedNotes) {
    this.#run = run
    this.#parked = parked
    this.#spec = specOf(run.job)
    this.#state = stateOf(run.job)
  }

  async run(
    reader: S3Reader,
    drivers: Pick<PassParts, 'crypto' | 'createDigest' | 'largeBodies'>,
    shares: Semaphore,
  ): Promise<void> {
    const { env, store, job, generation, signal } = this.#run
    const spec = this.#spec
    try {
      const parts: PassParts = {
        env,
        ...drivers,
        spec,
        signal,
        destination: { store, bucket: job.bucket },
        session: await store.replica.open(job.bucket, { id: spec.pairId, generation, signal }),
        parked: this.#parked,
        turn: (own) => shares.acquire(Math.floor(sharesInAll / spec.concurrency), own),
        sourceFor: (own) =>
          new Source({
            reader,
            bucket: spec.source.bucket,
            restore: spec.source.restore,
            isDeclaredCopy: spec.source.isDeclaredCopy,
            isOffSiteCopy: this.#state.isOffSiteCopy,
            hasDirectoryOrder: this.#state.hasDirectoryOrder,
            signal: own,
          }),
        save: (change) => this.#save({ ...this.#state, ...change }),
      }
      for (;;) await this.#passOnce(parts)
    } catch (error) {
      if (!signal.aborted) await this.#failed(error)
    }
  }

  async #passOnce(parts: PassParts): Promise<void> {
    const { env, signal } = this.#run
    const { request, intervalMs } = this.#spec
    const { pass: running, last } = this.#state
    if (running === undefined && last !== undefined && isAnswered(this.#state, request)) {
      await sleep(env.clock, Math.max(0, Math.min(intervalMs, last.endedMs + intervalMs - env.clock.wallMs())), signal)
    }
    const pass = nextPass(this.#state, request, env.clock.wallMs())
    this.#state = { ...this.#state, pass }
    const ended = await runPass(parts, pass, this.#state)
    this.#parked.keepOnly(ended.number)
    await this.#save(afterPass(this.#state, ended, request))
    if (ended.number === 1 || ended.tally.copied + ended.tally.removed + ended.tally.parked > 0) {
      env.log.info('migration pass ended', { pass: ended.number, ...ended.tally })
    }
  }

  /** The notes go first, so that no stored cursor is beyond a version that is neither copied nor parked. */
  async #save(state: MigrationState): Promise<void> {
    for (const notes of this.#parked.take()) await this.#run.save(notes)
    const saved = { ...state, failure: undefined }
    await this.#run.save({ state: JSON.stringify(saved), flows: [flowOf(saved)] })
    this.#state = saved
  }

  /** Returns if the next run can go on at once. That run's session fences the imports that this one has cancelled. */
  async #failed(thrown: unknown): Promise<void> {
    if (thrown instanceof TraitsFound) {
      return this.#save({ ...this.#state, ...thrown.traits, pass: undefined, progress: undefined })
    }
    const { code, message } = asStoreError(thrown, 'migrate')
    const failure = needsOperator.includes(code) ? { request: this.#spec.request.number, code, message } : undefined
    const state: MigrationState = { ...this.#state, progress: undefined, failure }
    await this.#run.save({ state: JSON.stringify(state) }).catch(() => undefined)
    throw thrown
  }
}

type Drivers = Pick<S3Env, 'crypto' | 'openHttp'> &
  Pick<PassParts, 'largeBodies'> & { readonly digests?: (() => Promise<CreateDigest>) | undefined }

export function migrationRunner({ crypto, openHttp, largeBodies, digests }: Drivers): JobRunner {
  const shares = new Semaphore(sharesInAll)
  return async (run) => {
    const { env, job, secret } = run
    const migration = new MigrationRun(run, await ParkedNotes.load(run))
    const s3 = { clock: env.clock, entropy: env.entropy, crypto, openHttp }
    const createDigest = await digests?.()
    await withReader(s3, specOf(job).source, credentialsOf(job, secret), (reader) =>
      migration.run(reader, { crypto, createDigest, largeBodies }, shares),
    )
  }
}
