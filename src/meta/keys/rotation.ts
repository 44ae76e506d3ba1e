/**
 * Drives a rotation of the master key to its end. Each step follows from the replicated state, so any leader continues
 * it. Between rotations there is no timer.
 */

import { emptyRing, rewrapKey, rewrapRecord } from '../../core/meta/keys/schema.ts'
import { olderKeyKeptMs } from '../../model/access/key-ring.ts'
import { asStoreError, StoreError } from '../../model/errors.ts'
import type { HealthFinding } from '../../model/health-codes.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { holdfast } from '../../wire/messages.ts'
import type { Control } from '../control/control.ts'
import type { LeaderContext } from '../control/runtime/leader-context.ts'
import { type DistributionParts, KeyDistribution, type Lack } from './distribution.ts'
import { mustApply, RewrapScan } from './rewrap.ts'
import { type KeyRing, keyRingOf, sealingKey, wrapUnder } from './ring.ts'
import { workEntry } from '../../wire/task-reports.ts'
import type { WorkProgress } from '../../model/tasks/progress.ts'

const stepMs = 500
const retirementCheckMs = 60_000
const announceMsMax = 30_000

interface Parts extends DistributionParts {
  readonly control: Pick<Control, 'current'>
}

export class KeyRotation {
  readonly distribution: KeyDistribution
  readonly #env: Env
  readonly #parts: Parts
  readonly #ring: KeyRing
  #timer: Timer | undefined
  #isBusy = false
  #isStopped = false
  /** On the leader: what it knows of the distribution of one key in one term. */
  #round: { readonly name: string; heldSinceMs?: number; lacks: readonly Lack[] } | undefined
  #problem = ''
  #scan: RewrapScan | undefined

  constructor(env: Env, parts: Parts) {
    this.#env = env
    this.#parts = parts
    this.#ring = keyRingOf(env.security, parts.machine.points)
    this.distribution = new KeyDistribution(env, parts)
  }

  /** Call once the state is open. */
  start(): void {
    this.#parts.machine.onAccess(() => this.#schedule(0))
    this.#schedule(stepMs)
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  /** Stores `key` if this node keeps its own files, and returns the fields of the command that begins the rotation. */
  async prepare(check: string, key: Uint8Array | undefined): Promise<{ from: string; wrapped: string }> {
    const current = sealingKey(this.#ring)
    if (current === undefined) {
      const message = 'the meta nodes have no master key to rotate: start them with --master-key-file'
      throw new StoreError('USAGE', message, { details: { reason: 'no-master-key' } })
    }
    if (key !== undefined) await this.#env.security?.masterKeyFiles?.store?.add(key)
    const next = this.#ring.reload().find((one) => one.check === check)
    if (next !== undefined) return { from: current.check, wrapped: wrapUnder(next, current, this.#env.entropy) }
    const problem = `meta node ${this.#parts.replicator.status().id} does not have the new key (check value ${check})`
    const advice = 'add it as a further line to the --master-key-file of every meta node, and repeat the command'
    throw new StoreError('CONDITION_FAILED', `${problem}: ${advice}`)
  }

  status(): holdfast.v1.MasterKeyStatus.$Properties {
    const { points } = this.#parts.machine
    const { masterKeyCheck, ring = emptyRing } = points.access()
    const nextCheck = ring.next[0]?.check ?? ''
    const phase = nextCheck !== '' ? 'distributing' : ring.isRewrapping ? 'rewrapping' : 'idle'
    return {
      check: masterKeyCheck || (this.#ring.first?.check ?? ''),
      phase,
      nextCheck,
      waitingFor: nextCheck === '' ? [] : [...(this.#round?.lacks ?? [])],
      rewrapped: points.records.get(rewrapKey, rewrapRecord)?.rewrapped ?? 0,
      problem: phase === 'idle' ? '' : this.#problem,
      rotatedMs: ring.switchedMs,
      olderChecks: ring.older.map(({ check }) => check),
      retireMs: ring.older.length === 0 ? 0 : ring.switchedMs + olderKeyKeptMs,
      ...(this.#scan && { progress: workEntry(this.#scan.measure()) }),
      retiredChecks: [...ring.retired],
      canStore: this.#env.security?.masterKeyFiles?.store !== undefined,
    }
  }

  work(): WorkProgress[] {
    return this.#scan === undefined ? [] : [this.#scan.measure()]
  }

  notices(): HealthFinding[] {
    const { phase, waitingFor, rewrapped, problem } = this.status()
    if (phase === 'idle') return []
    const [lack] = waitingFor ?? []
    const progress = phase === 'rewrapping' ? `has rewrapped ${rewrapped} records` : 'is distributing the new key'
    const state = problem
      ? `is stuck: ${problem}`
      : lack
        ? `waits for meta node ${lack.node}: ${lack.reason}`
        : progress
    return [{ code: 'MASTER_KEY_ROTATING', severity: 'notice', summary: `the rotation of the master key ${state}` }]
  }

  #schedule(delayMs: number): void {
    if (this.#isStopped || this.#isBusy) return
    const { next, older, isRewrapping } = this.#parts.machine.points.access().ring ?? emptyRing
    const isActive = next.length > 0 || isRewrapping
    if (!isActive && (older.length === 0 || this.#timer !== undefined)) return
    this.#timer?.cancel()
    this.#timer = this.#env.clock.after(isActive ? delayMs : retirementCheckMs, () => {
      this.#timer = undefined
      this.#isBusy = true
      taskOf(this.#env, 'rotate the master key')
        .run(() => this.#step())
        .then(() => (this.#problem = ''))
        .catch((cause: unknown) => {
          const { code, message } = asStoreError(cause, 'rotate the master key')
          this.#problem = code === 'NOT_LEADER' ? '' : message
        })
        .finally(() => {
          this.#isBusy = false
          this.#schedule(stepMs)
        })
    })
  }

  async #step(): Promise<void> {
    const { machine, replicator, control } = this.#parts
    const { masterKeyCheck: check, ring = emptyRing } = machine.points.access()
    const context = control.current?.context
    const next = ring.next[0]?.check
    if (context === undefined || next === undefined) this.#round = undefined
    if (context === undefined) {
      // The leader that had the key may have died before this one got it.
      const { leader } = replicator.status()
      if (next !== undefined && leader !== undefined) await this.distribution.offer(leader, next)
    } else if (ring.isRewrapping) {
      this.#scan = new RewrapScan(context, this.#ring, machine)
      await this.#scan.run().finally(() => (this.#scan = undefined))
      context.log.info('master key rotated', { check })
    } else if (ring.older.length > 0 && context.confirmedMs() >= context.startOf(ring.switchedMs) + olderKeyKeptMs) {
      await mustApply(context, { kind: 'retireMasterKeys', check })
    } else if (next !== undefined) await this.#distribute(context, next)
  }

  async #distribute(context: LeaderContext, check: string): Promise<void> {
    const name = `${context.term} ${check}`
    const round = this.#round?.name === name ? this.#round : (this.#round = { name, lacks: [] })
    round.lacks = await this.distribution.lacking(check)
    if (this.#ring.byCheck(check) === undefined) return
    round.heldSinceMs ??= context.nowMs()
    // By then a heartbeat has given each live storage node the keys for the new capabilities.
    const isAnnounced = context.nowMs() - round.heldSinceMs >= Math.min(context.config.health.suspectMs, announceMsMax)
    if (isAnnounced && round.lacks.length === 0) await mustApply(context, { kind: 'switchMasterKey', check })
  }
}
