/**
 * A migration from a source that changes, throttles, and cuts or damages bodies, while the replicator and the leader
 * crash. The operator may also try to finish too early. At the end `finish` must succeed, and both sides must be equal.
 * The source's listings may paginate wrongly or leave versions out.
 *
 * Checked all the time: the source gets only reads, and no version that it has leaves the bucket once it was seen there.
 */

import { isStoreError } from '../../model/errors.ts'
import type { Crypto } from '../../ports/security/crypto.ts'
import { finishMigration } from '../../replication/migration/admin/finish.ts'
import { changeSpec, mustMigration } from '../../replication/migration/admin/operator.ts'
import { startMigration } from '../../replication/migration/admin/start.ts'
import { specOf } from '../../replication/migration/job.ts'
import { retryUntilSolved } from '../check/retry.ts'
import { judgeResult } from '../claims/result.ts'
import type { Victim } from '../cluster/context.ts'
import type { SimOptions } from '../cluster/outcome.ts'
import type { RunSummary } from '../cluster/run.ts'
import type { MemoryRequest } from '../s3/answers.ts'
import type { Fault } from '../s3/store.ts'
import { gapDefects, markerDefects } from './listings.ts'
import { checkEqual, versionsIn } from './oracle.ts'
import { MigrationRun } from './run.ts'
import { SourceWriter } from './writer.ts'

const defects = { ...markerDefects, ...gapDefects }
const chaosMs = 30_000
const lockDocument = '<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>'

export class MigrationScenario extends MigrationRun {
  readonly #kind = this.random.pick(['plain', 'versioned', 'versioned', 'locked'] as const)
  readonly #faultRate = this.random.pick([0.02, 0.1, 0.25])
  readonly #writer = new SourceWriter(
    this.source,
    this.random.fork('writer'),
    this.operator.env.clock,
    this.#kind === 'locked',
  )
  readonly #defectName = this.random.fork('listing').pick(['no defect', ...Object.keys(defects)])
  readonly #counts = { faults: 0, crashes: 0 }
  #hasFaults = false

  constructor(options: SimOptions, crypto: Crypto) {
    super(options, crypto, 3)
  }

  #faultOf({ method, key, query }: MemoryRequest): Fault | undefined {
    const { random } = this
    if (method !== 'GET' && method !== 'HEAD') this.fail(new Error(`the source got a ${method}`))
    if (!this.#hasFaults) return undefined
    if (!random.chance(this.#faultRate)) return { kind: 'slow', delayMs: random.between(1, 60) }
    this.#counts.faults++
    // Nothing protects the XML of S3 but the transport, so only the bytes of objects are damaged.
    const isContent = key !== '' && [...query.keys()].every((name) => name === 'versionId')
    return random.pick<Fault>([
      { kind: 'refuse', status: 503, code: 'SlowDown' },
      { kind: 'refuse', status: 500, code: 'InternalError' },
      { kind: 'lose-response' },
      { kind: 'cut-body' },
      // Where the ETag is no digest, no client can notice two reads with the same damage.
      isContent ? { kind: 'damage-body', flippedBits: 1 + (this.#counts.faults % 255) } : { kind: 'repeat-page' },
    ])
  }

  async #repeat(meanMs: number, step: () => Promise<void> | void): Promise<void> {
    while (this.#hasFaults) {
      await step()
      await this.sleep(this.random.between(0, 2 * meanMs))
    }
  }

  async #crash(): Promise<void> {
    const victim: Victim | undefined = this.random.chance(0.6) ? this.replicator : this.leader
    this.#counts.crashes++
    victim?.crash()
    await this.sleep(this.random.between(10, 1500))
    victim?.start()
  }

  /** Leaves locks on versions that the source goes on to change. */
  async #askToFinish(): Promise<void> {
    const job = await mustMigration(this.operator, this.bucket)
    const request = { number: specOf(job).request.number + 1, kind: 'finish' } as const
    await changeSpec(this.operator, job, { request }, { paused: false })
  }

  /** A null version is left out, because an overwrite may remove it before it puts the new one. */
  #watchVersions(): () => Promise<void> {
    let seen = new Set<string>()
    return async () => {
      const now = new Set(
        (await versionsIn(this.store, this.bucket)).map(({ key, versionId }) => `${key} ${versionId}`),
      )
      for (const { key, versionId } of this.source.versions()) {
        const name = `${key} ${versionId}`
        if (versionId !== 'null' && seen.has(name) && !now.has(name))
          throw new Error(`${name} was removed from the copy`)
      }
      seen = now
    }
  }

  async #chaos(): Promise<void> {
    const despiteOutages = (step: () => Promise<void>) => (): Promise<void> =>
      step().catch((error: unknown) => {
        if (!isStoreError(error) || error.code === 'INTERNAL') throw error
      })
    this.#hasFaults = true
    const running = Promise.all([
      this.#repeat(150, () => this.#writer.step()),
      this.#repeat(3000, () => this.#crash()),
      this.#repeat(1000, despiteOutages(this.#watchVersions())),
      this.#repeat(
        8000,
        despiteOutages(() => this.#askToFinish()),
      ),
    ])
    await Promise.race([this.sleep(chaosMs), running])
    this.#hasFaults = false
    await running
  }

  protected async steps(): Promise<void> {
    const { operator, random, source, bucket } = this
    const { healMs } = this.options
    await this.startCluster()
    this.s3.pageSize = random.pick([3, 20, 1000])
    this.defect = defects[this.#defectName]
    this.s3.intercept = (request) => this.#faultOf(request)
    source.versioning = this.#kind === 'plain' ? undefined : 'Enabled'
    if (this.#kind === 'locked') source.settings.set('object-lock', lockDocument)
    for (let count = 0; count < 120; count++) this.#writer.step()
    const settings = { concurrency: random.pick([1, 4, 32]), intervalMs: 500 }
    await this.during('start', healMs, () => startMigration(operator, { ...this.route, ...settings }))
    await this.during('copy under faults', chaosMs + healMs, () => this.#chaos())
    this.world.note('run', 'faults healed')
    await this.during('finish', 2 * healMs, async () => {
      await retryUntilSolved(this.world, { who: 'run', what: 'finish', forMs: healMs }, async () => {
        const { equal } = await finishMigration(operator, bucket, { skipParked: false, onStatus: () => undefined })
        return equal ? undefined : 'versions were skipped'
      })
      const difference = (): Promise<undefined> => checkEqual(source, this.store, bucket).then(() => undefined)
      await judgeResult({ command: 'migrate finish', failure: undefined, difference })
    })
  }

  protected summary(): RunSummary {
    const { faults, crashes } = this.#counts
    return {
      operations: this.#writer.done,
      applied: this.invariants.highestApplied,
      plan: `${this.#kind} source with ${this.source.versions().length} versions and ${this.#defectName}, ${faults} faults, ${crashes} crashes`,
      volumeRecoveries: 0,
    }
  }
}
