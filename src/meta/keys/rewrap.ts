/**
 * The leader's scan that moves every record from the older keys of the ring to the current one.
 *
 * A pass reads the live state, and its cursor is replicated, so the next leader continues it. It can miss a version that
 * moves between the current and the older ones. `apply` notes that, and the pass is then repeated. Below cluster version 5
 * it does not, so further passes read one snapshot each, until one finds nothing.
 */

import { compareBytes, concatBytes, emptyBytes } from '../../base/bytes.ts'
import { type Rewrap, rewrapKey, rewrapRecord } from '../../core/meta/keys/schema.ts'
import { type Sealed, sealedKinds } from '../../core/meta/keys/sealed-records.ts'
import { keyAfterPrefix } from '../../core/meta/schema/keys.ts'
import { StoreError } from '../../model/errors.ts'
import type { Entropy } from '../../ports/entropy.ts'
import { taskOf } from '../../ports/tasks.ts'
import type { LeaderContext, Proposal } from '../control/runtime/leader-context.ts'
import type { MetaMachine } from '../state/machine.ts'
import { rewrapDataKey } from '../state/object-keys.ts'
import type { MetaQueries } from '../state/queries.ts'
import type { KeyRing } from './ring.ts'
import { nonceBytes, seal, unseal } from './seal.ts'
import { rewrapPassRecord, workKeys, workVersion } from '../../core/meta/work/schema.ts'
import { ProgressMeter, type WorkProgress } from '../../model/tasks/progress.ts'

const pageRecords = 256
/** The secret of a job can be large. */
const entryBytesMax = 128 * 1024
/** The pause after each page leaves the node to its clients. */
const pauseMs = 5
/** The cursor is saved at least this often. */
const savePages = 64
/** Sorts after every record. */
const end = Uint8Array.of(0xff)

/** The bytes under the current key. Undefined unless an older key of the ring opens them. */
function resealed(ring: KeyRing, { use, bytes, check, boundTo }: Sealed, entropy: Entropy): Uint8Array | undefined {
  if (use === 'dataKey') return rewrapDataKey(ring, bytes)
  const [current, ...older] = ring.all()
  for (const key of older.filter((one) => one.check === (check ?? one.check))) {
    const plain = unseal(key, use, boundTo, bytes)
    if (plain !== undefined) return current && seal(current, use, boundTo, entropy.bytes(nonceBytes), plain)
  }
  return undefined
}

export async function mustApply(context: LeaderContext, proposal: Proposal): Promise<void> {
  const reply = await context.propose(proposal)
  if (!reply.ok) throw new StoreError(reply.code, reply.message)
}

type Machine = Pick<MetaMachine, 'snapshotQueries' | 'applied'>

export class RewrapScan {
  readonly #context: LeaderContext
  readonly #ring: KeyRing
  readonly #check: string
  readonly #machine: Machine
  readonly #meter = new ProgressMeter()
  /** Fixed, because an upgrade during a pass does not make `apply` watch it. */
  readonly #isWatched: boolean
  #position = { number: 1, records: 0 }

  constructor(context: LeaderContext, ring: KeyRing, machine: Machine) {
    this.#machine = machine
    this.#isWatched = context.version >= workVersion
    this.#context = context
    this.#ring = ring
    this.#check = context.points.access().masterKeyCheck
  }

  measure(): WorkProgress {
    const { number, records: done } = this.#position
    const count = { work: 'key rotation', subject: `pass ${number}`, unit: 'records', done }
    return this.#meter.measure(this.#context.nowMs(), { ...count, total: this.#machine.applied().objects })
  }

  /** Resolves once the state records that no older key is in use. */
  async run(): Promise<void> {
    const context = this.#context
    const check = this.#check
    // Without a key, its records would look like those that no key can read.
    const needed = [{ check }, ...(context.points.access().ring?.older ?? [])]
    const missing = needed.find((one) => this.#ring.byCheck(one.check) === undefined)
    if (missing !== undefined) throw new StoreError('CORRUPT', `the leader cannot open the key ${missing.check}`)
    await (this.#isWatched ? this.#watchedPasses() : this.#snapshotPasses())
    await mustApply(context, { kind: 'finishRewrap', check })
  }

  async #livePass(): Promise<void> {
    const context = this.#context
    await this.#pass(context.queries, context.points.records.get(rewrapKey, rewrapRecord)?.cursor ?? emptyBytes)
    await mustApply(context, { kind: 'rewrapRecords', check: this.#check, rewraps: [], cursor: end })
  }

  #savePosition(): Promise<void> {
    return mustApply(this.#context, { kind: 'saveRewrapPass', check: this.#check, ...this.#position })
  }

  async #watchedPasses(): Promise<void> {
    const { records } = this.#context.points
    const stored = records.get(workKeys.rewrap(), rewrapPassRecord)
    if (stored?.check === this.#check) this.#position = { number: stored.number, records: stored.records }
    for (;;) {
      await this.#savePosition()
      await this.#livePass()
      if (records.get(workKeys.rewrap(), rewrapPassRecord)?.mayHaveMissed === false) return
      this.#position = { number: this.#position.number + 1, records: 0 }
    }
  }

  async #snapshotPasses(): Promise<void> {
    await this.#livePass()
    let isUsed = true
    while (isUsed) {
      this.#position = { number: this.#position.number + 1, records: 0 }
      const snapshot = await this.#machine.snapshotQueries()
      try {
        isUsed = await this.#pass(snapshot, undefined)
      } finally {
        await snapshot.close()
      }
    }
  }

  /** True if a record used an older key. Without `start`, it reads everything and saves no cursor. */
  async #pass(queries: MetaQueries, start: Uint8Array | undefined): Promise<boolean> {
    let [isUsed, pages] = [false, 0]
    for (const kind of sealedKinds) {
      const lt = keyAfterPrefix(kind.prefix) ?? end
      let gte = start !== undefined && compareBytes(start, kind.prefix) > 0 ? start : kind.prefix
      while (compareBytes(gte, lt) < 0) {
        const { rewraps, next } = await this.#page(queries, kind, gte, lt)
        gte = next
        isUsed ||= rewraps.length > 0
        const isDue = start !== undefined && ++pages % savePages === 0
        if (rewraps.length > 0 || isDue) {
          const cursor = start === undefined ? emptyBytes : next
          await mustApply(this.#context, { kind: 'rewrapRecords', check: this.#check, rewraps, cursor })
        }
        if (isDue && this.#isWatched) await this.#savePosition()
        this.measure()
        taskOf(this.#context.env, 'rotate the master key').progressed()
        await this.#context.sleep(pauseMs)
      }
    }
    return isUsed
  }

  async #page(
    queries: MetaQueries,
    kind: (typeof sealedKinds)[number],
    gte: Uint8Array,
    lt: Uint8Array,
  ): Promise<{ rewraps: Rewrap[]; next: Uint8Array }> {
    const rewraps: Rewrap[] = []
    let [records, bytes] = [0, 0]
    for (const { key: at, value } of await queries.entries({ gte, lt, limit: pageRecords })) {
      this.#position.records++
      const sealed = kind.decode(at, value)
      const after = sealed && resealed(this.#ring, sealed, this.#context.env.entropy)
      if (sealed !== undefined && after !== undefined) {
        rewraps.push({ at, before: sealed.bytes, after })
        bytes += at.length + 2 * after.length
      }
      if (++records === pageRecords || bytes >= entryBytesMax)
        return { rewraps, next: concatBytes([at, Uint8Array.of(0)]) }
    }
    return { rewraps, next: lt }
  }
}
