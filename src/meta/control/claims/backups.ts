/**
 * Keeps the data that the newest backup names, and that of running backups. Each machine that takes backups by itself has
 * a claim of its own beside the operator's, because its backup may be the only one that survives.
 *
 * A backup needs what existed at its snapshot: data that was written before it finished and deleted after it began.
 * So two times describe a claim, whatever the number of objects. Below cluster version 4 the claims live only in memory.
 * A backup with a journal also needs all that was deleted after the journal's last synced entry.
 * An archive's run has a claim too, called a hold. It counts as no backup, and neither kind displaces the other.
 *
 * Invariant: the status promises a machine's claim for one interval, and no later backup ends it before that.
 */

import { Semaphore } from '../../../base/async/semaphore.ts'
import { type BackupClaimRecord, backupClaimsRecord } from '../../../core/meta/schema/backup-claims.ts'
import { versionOf } from '../../../core/meta/schema/commands.ts'
import { keys } from '../../../core/meta/schema/keys.ts'
import { clusterRecord } from '../../../core/meta/schema/records.ts'
import { groupRecord, tableRecord, uploadKeys } from '../../../core/meta/schema/upload-records.ts'
import { StoreError } from '../../../model/errors.ts'
import type { HealthFinding } from '../../../model/health-codes.ts'
import type { ChunkId } from '../../../model/ids.ts'
import { backupAgeLimits, type BackupSchedule } from '../../../model/objects/backup-schedule.ts'
import { backupClaimLimits } from '../../../model/objects/claim-limits.ts'
import type { Sample } from '../../../ports/metrics.ts'
import type { holdfast } from '../../../wire/messages.ts'
import type { MetaPoints } from '../../state/queries.ts'
import { isSteady } from '../gc/grace.ts'
import type { Leases } from '../gc/leases.ts'
import { Alarm, type LeaderContext } from '../runtime/leader-context.ts'
import type { BackupAges } from './backup-ages.ts'
import type { JournalProgress } from './journals.ts'

/** `machine` is empty for the operator's backups. */
type Claim = BackupClaimRecord & { readonly machine: string }
type Claims = readonly Claim[]

interface ClaimParts {
  readonly leases: Leases
  readonly backupAges: BackupAges
  readonly journals: JournalProgress
}

/** A machine has at most this many claims of backups that newer ones have replaced. */
const replacedMax = 3
/** Confirmed time can step, so expiry is checked at least this often. */
const checkMs = 10_000
/** For this long after a step of cluster time, an open lease may have chunks with dates from before the step. */
const leaseUseMs = 3_600_000

/** Takes the place of the machine in a hold. No machine can have this name. */
const archive = ':archive'

const isHold = ({ machine }: Claim): boolean => machine === archive
const isRunning = ({ finishedMs }: BackupClaimRecord): boolean => finishedMs === 0

/** Undefined once the manifest's pages are being dropped. */
function firstChunkOf(points: MetaPoints, manifest: string): ChunkId | undefined {
  const chunk = points.page(manifest, 0)?.[0]
  if (chunk !== undefined) return chunk.id
  const first = points.records.get(uploadKeys.table(manifest), tableRecord)?.groups.find(({ chunks }) => chunks > 0)
  const parts = first && points.records.get(uploadKeys.group(manifest, first.group), groupRecord)
  const part = parts?.find(({ chunks }) => chunks > 0)
  return part && firstChunkOf(points, part.manifest)
}

export class BackupClaims {
  readonly #context: LeaderContext
  readonly #parts: ClaimParts
  readonly #released: () => void
  readonly #turn = new Semaphore(1)
  readonly #alarm: Alarm
  /** In the order in which they began. */
  #claims: Claims = []
  #inForce: Claims = []
  #isReplicated = true

  /** `released` is called when a claim has ended. */
  constructor(context: LeaderContext, parts: ClaimParts, released: () => void) {
    this.#context = context
    this.#parts = parts
    this.#released = released
    this.#alarm = new Alarm(context, () => {
      this.#review()
      context.run('correct the dates of backups', () => this.#correctDates())
    })
    const record = this.#context.points.records.get(keys.backupClaims(), backupClaimsRecord)
    this.#claims =
      record?.incarnation === this.#context.incarnation
        ? record.claims.map((claim, at) => ({ ...claim, machine: record.machines[at] ?? '' }))
        : []
    this.#review()
  }

  /** Resolves when the claim is replicated. Abandoned backups make room for it, the oldest first. */
  begin(id: string, machine = ''): Promise<void> {
    return this.#change((claims) => {
      if (claims.some((claim) => claim.id === id)) return claims
      const running = this.#inForce
        .filter((one) => isRunning(one) && !isHold(one))
        .slice(1 - backupClaimLimits.runningMax)
      const kept = claims.filter((claim) => !isRunning(claim) || isHold(claim) || running.includes(claim))
      return [...kept, this.#begun(id, machine)]
    })
  }

  /**
   * Begins a hold, or gives it another hour. With `isNarrow`, it stops covering data that is written from now on.
   * A hold that has lapsed begins again, because a run notices by itself what is gone.
   */
  async hold(id: string, isNarrow: boolean): Promise<void> {
    const { holdsMax, holdsVersion, runMsMax } = backupClaimLimits
    if (this.#context.version < holdsVersion) {
      throw new StoreError(
        'INVALID_ARGUMENT',
        `an archive needs cluster version ${holdsVersion}: run "holdfast upgrade"`,
      )
    }
    await this.#change((claims) => {
      const holds = this.#inForce.filter(isHold)
      const known = holds.find((one) => one.id === id) ?? this.#begun(id, archive)
      const hold = isNarrow && isRunning(known) ? this.#finished(known) : known
      const keepMs = this.#stampMs() - this.#context.startOf(hold.finishedMs || hold.begunMs) + runMsMax
      const others = holds.filter((one) => one !== known).slice(1 - holdsMax)
      return [...claims.filter((one) => !isHold(one)), ...others, { ...hold, keepMs }]
    })
  }

  release(id: string): Promise<void> {
    return this.#change((claims) => claims.filter((claim) => claim.id !== id || !isHold(claim)))
  }

  /**
   * Ends the earlier claims of the same machine, at the times that were promised. A machine also ends the stale claims of
   * the others, so that a dead one keeps no data. Resolves to undefined if this backup's claim has ended already.
   */
  async finish(
    id: string,
    index: number,
    keepMs: number,
    schedule?: BackupSchedule,
  ): Promise<holdfast.v1.BackupClaim.$Properties | undefined> {
    await this.#change((claims) => {
      const claim = this.#inForce.find((one) => one.id === id && isRunning(one))
      if (claim === undefined) return claims
      const finished = { ...this.#finished(claim), index, keepMs }
      const staleMs = this.#context.confirmedMs() - backupAgeLimits.missedIntervals * (schedule?.intervalMs ?? Infinity)
      const at = claims.indexOf(claim)
      const others = claims.slice(0, at).filter(({ machine }) => machine !== claim.machine)
      const recent = others.filter(
        (one) => one.machine !== '' && !isRunning(one) && (this.#renewedMs(one) >= staleMs || this.#isPromised(one)),
      )
      const kept = recent.filter((one) => !isHold(one)).slice((1 - backupAgeLimits.machinesMax) * (replacedMax + 1))
      const earlier = others.filter((one) => one.machine === '' || isRunning(one) || isHold(one) || kept.includes(one))
      const own = claims.slice(0, at).filter((one) => !others.includes(one) && this.#isPromised(one))
      return [...this.#shortened(own), ...earlier, finished, ...claims.slice(at + 1)]
    })
    return this.#statusOf(
      this.#claims.find((claim) => claim.id === id && !isRunning(claim)),
      schedule?.intervalMs,
    )
  }

  /** A claim that has lapsed stays lapsed, because its data may be gone. */
  extend(id: string): Promise<void> {
    return this.#change((claims) => {
      const claim = this.#inForce.find((one) => one.id === id && isRunning(one))
      if (claim === undefined) return claims
      const keepMs = this.#stampMs() - this.#context.startOf(claim.begunMs) + backupClaimLimits.runMsMax
      return claims.map((one) => (one === claim ? { ...claim, keepMs } : one))
    })
  }

  /** Counts a machine's backup as current for another interval. Resolves to undefined unless all its data is still kept. */
  async renew(index: number, schedule: BackupSchedule): Promise<holdfast.v1.BackupClaim.$Properties | undefined> {
    // Another machine's finish must not end the claim meanwhile.
    const release = await this.#turn.acquire()
    try {
      const claim = this.#inForce.findLast((one) => one.machine === schedule.machine && !isRunning(one))
      if (claim?.index !== index || claim.givenUpMs > 0) return undefined
      if (this.#parts.journals.isLagging(claim.machine)) {
        throw new StoreError('CONDITION_FAILED', `renew a backup: the journal of machine ${claim.machine} is behind`)
      }
      await this.#parts.backupAges.record(index, schedule)
      return this.#statusOf(claim)
    } finally {
      release()
    }
  }

  abandon(id: string): Promise<void> {
    return this.#change((claims) => claims.filter((claim) => claim.id !== id || !isRunning(claim)))
  }

  /** `trashedMs`: when the manifest lost its last reference. */
  covers(manifest: string, trashedMs: number): boolean {
    return this.#needing(manifest, trashedMs).length > 0
  }

  /** Await this before a covered manifest is dropped, so that the status never promises data that is gone. */
  giveUp(manifest: string, trashedMs: number): Promise<void> {
    return this.#change((claims) => {
      const intact = this.#needing(manifest, trashedMs).filter(({ givenUpMs }) => givenUpMs === 0)
      if (intact.length === 0) return claims
      this.#context.log.warn('data of a backup given up', { index: intact[0]?.index })
      return claims.map((claim) => (intact.includes(claim) ? { ...claim, givenUpMs: this.#stampMs() } : claim))
    })
  }

  /** The wall time at which the present claims end at the latest. 0 if there is none. */
  get endMs(): number {
    return Math.max(0, ...this.#inForce.map((claim) => this.#untilMs(claim)))
  }

  get isGivenUp(): boolean {
    return this.#inForce.length > 0 && this.#inForce.every(({ givenUpMs }) => givenUpMs > 0)
  }

  status(): holdfast.v1.BackupClaim.$Properties | undefined {
    return this.#statusOf(this.#newest())
  }

  /** The machines replace their own backups, so only the newest of theirs is reported. */
  notices(): HealthFinding[] {
    const newest = this.#newest()
    const reported = this.#inForce.filter((claim) => !isRunning(claim) && (claim.machine === '' || claim === newest))
    if (!reported.some(({ givenUpMs }) => givenUpMs > 0)) return []
    const summary = 'deleted data that the newest backup needs was reclaimed for lack of space: take a new backup'
    return [{ code: 'BACKUP_GIVEN_UP', severity: 'notice', summary }]
  }

  samples(): Sample[] {
    const newest = this.#newest()
    if (newest === undefined) return []
    return [
      { name: 'holdfast_backup_kept_until_timestamp_seconds', value: this.#promisedMs(newest) / 1000 },
      { name: 'holdfast_backup_given_up_timestamp_seconds', value: newest.givenUpMs / 1000 },
    ]
  }

  #begun(id: string, machine: string): Claim {
    const keepMs = backupClaimLimits.runMsMax
    return { id, machine, begunMs: this.#stampMs(), finishedMs: 0, index: 0, keepMs, givenUpMs: 0, olderIdsEnd: 0 }
  }

  #finished(claim: Claim): Claim {
    const { leases } = this.#parts
    const olderIdsEnd = isSteady(this.#context, leaseUseMs) ? leases.firstOpenId : leases.idsEnd
    return { ...claim, finishedMs: this.#stampMs(), olderIdsEnd }
  }

  #newest(): Claim | undefined {
    return this.#claims.findLast((claim) => !isRunning(claim) && !isHold(claim))
  }

  #statusOf(claim: Claim | undefined, intervalMs?: number): holdfast.v1.BackupClaim.$Properties | undefined {
    if (claim === undefined) return undefined
    const { index, finishedMs: createdMs, givenUpMs } = claim
    const state = givenUpMs > 0 ? 'given-up' : this.#inForce.includes(claim) ? 'kept' : 'expired'
    const keptUntilMs = state === 'expired' ? this.#untilMs(claim) : this.#promisedMs(claim, intervalMs)
    const automatic = claim.machine !== ''
    return { state, index, createdMs, keptUntilMs, givenUpMs, replicated: this.#isReplicated, automatic }
  }

  #promisedMs(claim: Claim, intervalMs = this.#parts.backupAges.intervalOf(claim.machine)): number {
    const isReplaced = this.#claims.some((one) => one.machine === claim.machine && one.index > claim.index)
    if (claim.machine === '' || isReplaced) return this.#untilMs(claim)
    return Math.min(this.#untilMs(claim), this.#context.startOf(this.#renewedMs(claim)) + intervalMs)
  }

  #renewedMs({ machine, index, finishedMs }: Claim): number {
    const recordedMs = this.#parts.backupAges.recordedMs(machine, index)
    // The first record follows the finish at once, and must not change what the finish has promised.
    return recordedMs - finishedMs >= this.#parts.backupAges.intervalOf(machine) / 2 ? recordedMs : finishedMs
  }

  #isPromised(claim: Claim): boolean {
    const isIntact = claim.machine !== '' && !isRunning(claim) && claim.givenUpMs === 0
    return isIntact && this.#promisedMs(claim) > this.#context.confirmedMs()
  }

  /** Makes the claims end when they were promised to. If there are too many, the newest becomes one that covers the rest. */
  #shortened(replaced: Claims): Claims {
    const until = (claim: Claim, untilMs: number): Claim => ({
      ...claim,
      keepMs: untilMs - this.#context.startOf(claim.finishedMs),
    })
    const single = replaced.slice(0, replacedMax - 1).map((claim) => until(claim, this.#promisedMs(claim)))
    const rest = replaced.slice(replacedMax - 1)
    const [first, last] = [rest[0], rest.at(-1)]
    if (first === undefined || last === undefined) return single
    const untilMs = Math.max(...rest.map((claim) => this.#promisedMs(claim)))
    return [...single, until({ ...last, begunMs: first.begunMs }, untilMs)]
  }

  #needing(manifest: string, trashedMs: number): Claims {
    const earlier = this.#inForce.filter(({ begunMs }) => this.#context.startOf(begunMs) <= trashedMs)
    const id = earlier.length === 0 ? undefined : firstChunkOf(this.#context.points, manifest)
    const chunk = id === undefined ? undefined : this.#context.points.chunk(id)
    if (id === undefined || chunk === undefined) return []
    const writtenMs = this.#context.startOf(chunk.committedMs)
    return earlier.filter(
      (claim) =>
        isRunning(claim) ||
        id < claim.olderIdsEnd ||
        writtenMs <= claim.finishedMs ||
        this.#parts.journals.covers(claim.machine, trashedMs),
    )
  }

  /** A date from before cluster time was set back can be recognized only until that time returns. */
  #correctDates(): Promise<void> {
    const context = this.#context
    return this.#change((claims) => {
      if (claims.every(({ begunMs }) => context.startOf(begunMs) === begunMs)) return claims
      const olderIdsEnd = context.points.records.get(keys.cluster(), clusterRecord)?.nextChunk ?? 0
      return claims.map((claim) => ({
        ...claim,
        begunMs: context.startOf(claim.begunMs),
        finishedMs: context.startOf(claim.finishedMs),
        olderIdsEnd,
      }))
    })
  }

  /** No applied entry has a later time, and no later entry has an earlier one. */
  #stampMs(): number {
    return Math.max(Math.floor(this.#context.env.clock.wallMs()), this.#context.committedMs)
  }

  #untilMs({ begunMs, finishedMs, keepMs }: BackupClaimRecord): number {
    return this.#context.startOf(finishedMs || begunMs) + keepMs
  }

  /** `next` returns its argument to change nothing. */
  async #change(next: (claims: Claims) => Claims): Promise<void> {
    const context = this.#context
    const release = await this.#turn.acquire()
    try {
      const claims = next(this.#claims)
      if (claims === this.#claims) return
      const isReplicated = context.version >= versionOf('setBackupClaims', false)
      if (isReplicated) {
        const machines = claims.some(({ machine }) => machine !== '') ? claims.map(({ machine }) => machine) : []
        const reply = await context.propose({
          kind: 'setBackupClaims',
          record: { incarnation: context.incarnation, claims, machines },
        })
        if (!reply.ok) throw new StoreError(reply.code, `record the claim of a backup: ${reply.message}`)
      }
      this.#isReplicated = isReplicated
      this.#claims = claims
      this.#review()
    } finally {
      release()
    }
  }

  #review(): void {
    const before = this.#inForce
    const confirmedMs = this.#context.confirmedMs()
    this.#inForce = this.#claims.filter((claim) => this.#untilMs(claim) > confirmedMs)
    const waitMs = Math.min(checkMs, ...this.#inForce.map((claim) => this.#untilMs(claim) - confirmedMs))
    this.#alarm.set(this.#inForce.length === 0 ? undefined : this.#context.nowMs() + Math.max(waitMs, 100))
    if (before.some((claim) => !this.#inForce.includes(claim))) this.#released()
  }
}
