/** A migration in virtual time: real nodes, the real replicator, and an S3 store in memory. */

import { utf8 } from '../../../src/base/bytes.ts'
import { createDigests } from '../../../src/drivers/digests/digests.ts'
import { nodeCrypto } from '../../../src/drivers/system/crypto.ts'
import type { StoreError } from '../../../src/model/errors.ts'
import type { Tally } from '../../../src/model/replication/migration.ts'
import { type FinishReport, finishMigration } from '../../../src/replication/migration/admin/finish.ts'
import { mustMigration } from '../../../src/replication/migration/admin/operator.ts'
import { type NewMigration, startMigration } from '../../../src/replication/migration/admin/start.ts'
import {
  type MigrationStatus,
  parkedOf,
  statusOf,
  waitForAnswer,
} from '../../../src/replication/migration/admin/status.ts'
import { verifyMigration } from '../../../src/replication/migration/admin/verify.ts'
import type { RunSummary } from '../../../src/sim/cluster/run.ts'
import { checkEqual, versionsIn } from '../../../src/sim/migration/oracle.ts'
import { MigrationRun } from '../../../src/sim/migration/run.ts'
import type { MemoryRequest } from '../../../src/sim/s3/answers.ts'
import type { MemoryVersion, VersionFields } from '../../../src/sim/s3/bucket.ts'
import type { Fault } from '../../../src/sim/s3/store.ts'
import { turns } from '../../../tools/turns.ts'
import { ignore } from '../../sim/living.ts'

const createDigest = await createDigests()

export const denied: Fault = { kind: 'refuse', status: 403, code: 'AccessDenied' }

export function isRead({ method, key, query }: MemoryRequest): boolean {
  return method === 'GET' && key !== '' && [...query.keys()].every((name) => name === 'versionId')
}

export function failureOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'no error',
    ({ code, message }: StoreError) => `${code} ${message}`,
  )
}

export class Rig extends MigrationRun {
  readonly requests: MemoryRequest[] = []
  fault: (request: MemoryRequest) => Fault | undefined = () => undefined
  readonly #work: (rig: Rig) => Promise<void>

  constructor(work: (rig: Rig) => Promise<void>, disksPerNode = 1) {
    super({ seed: 1, turns, chaosMs: 0, healMs: 0 }, nodeCrypto, 1, disksPerNode)
    this.#work = work
    this.digests = async () => createDigest
    this.source.versioning = 'Enabled'
    this.s3.intercept = (request) => {
      this.requests.push(request)
      return this.fault(request)
    }
  }

  protected async steps(): Promise<void> {
    await this.startCluster()
    await this.during('the test', 900_000, () => this.#work(this))
  }

  protected summary(): RunSummary {
    return { operations: 0, applied: 0, plan: '', volumeRecoveries: 0 }
  }

  protected override failure(cause: Error): Error {
    return cause
  }

  put(key: string, text: string = key, fields?: VersionFields): MemoryVersion {
    return this.source.put(key, utf8(text), fields)
  }

  enableLocks(rule = ''): void {
    const enabled = '<ObjectLockEnabled>Enabled</ObjectLockEnabled>'
    this.source.settings.set('object-lock', `<ObjectLockConfiguration>${enabled}${rule}</ObjectLockConfiguration>`)
  }

  /** For a test that counts the requests of a pass: `start` then takes no sample to look for an off-site copy. */
  get unsampled(): Partial<NewMigration> {
    return { source: { ...this.route.source, restore: 'no' } }
  }

  /** No pass runs unless the test asks for one. */
  start(settings: Partial<NewMigration> = {}): ReturnType<typeof startMigration> {
    return startMigration(this.operator, { ...this.route, intervalMs: 3_600_000, ...settings })
  }

  /** As `migrate start --wait`. */
  async pass(
    settings: Partial<NewMigration> = {},
    onStatus: (status: MigrationStatus) => void = ignore,
  ): Promise<Tally> {
    return (await waitForAnswer(this.operator, (await this.start(settings)).job, onStatus)).answer.tally
  }

  finish(skipParked = false, ignoreCount = false): Promise<FinishReport> {
    return finishMigration(this.operator, this.bucket, { skipParked, ignoreCount, onStatus: ignore })
  }

  async status(): Promise<MigrationStatus> {
    return statusOf(await mustMigration(this.operator, this.bucket))
  }

  async parked(): Promise<string> {
    const parked = await parkedOf(this.operator, await mustMigration(this.operator, this.bucket))
    return parked.map(({ key, reason }) => `${key}: ${reason}`).join('\n')
  }

  async verify(deep = false): Promise<string[]> {
    const found: string[] = []
    await verifyMigration(this.operator, this.route, {
      deep,
      isRunning: false,
      isOffSiteCopy: false,
      concurrency: 1,
      onBytes: ignore,
      onDifference: ({ kind, key }) => found.push(`${kind} ${key}`),
    })
    return found.sort()
  }

  /** The key of each version that has arrived. */
  async keys(): Promise<string> {
    return (await versionsIn(this.store, this.bucket)).map(({ key }) => key).join(' ')
  }

  checkEqual(): Promise<void> {
    return checkEqual(this.source, this.store, this.bucket)
  }
}

export function onRig(work: (rig: Rig) => Promise<void>, disksPerNode = 1): () => Promise<void> {
  return async () => void (await new Rig(work, disksPerNode).run())
}
