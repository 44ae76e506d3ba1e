/**
 * Reads the records of the attached volumes every few seconds. Followers watch too, so an election restarts no count.
 * It writes nothing, and has no timer while no volume is attached.
 */

import { emptyBytes, utf8 } from '../../base/bytes.ts'
import { restoreKey, restoreRecord } from '../../core/meta/machines/restore-record.ts'
import type { ObjectRecord } from '../../core/meta/schema/records.ts'
import { volumeKeys } from '../../core/volume/keys.ts'
import { parseFence, parseHead } from '../../core/volume/records.ts'
import { afterSighting, isStalled, type Sighting, stallFindings, type Watched } from '../../core/volume/stalls.ts'
import { isStoreError } from '../../model/errors.ts'
import { volumesBucket } from '../../model/names.ts'
import { checkNewVolumeName, recordField } from '../../model/volumes.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Env } from '../../ports/env.ts'
import type { Sample } from '../../ports/metrics.ts'
import { taskOf } from '../../ports/tasks.ts'
import { onObject, type Rights } from '../access/rights.ts'
import type { AppliedReply } from '../common/types.ts'
import type { ControlDeps } from '../control/runtime/leader-context.ts'

const passMs = 5000
const volumesPerTurn = 64

function textOf(record: ObjectRecord | undefined): string {
  return record?.metadata.pairs().find(({ name }) => name === recordField)?.value ?? ''
}

export class StallWatch {
  readonly #env: Env
  readonly #deps: Pick<ControlDeps, 'machine' | 'replicator'>
  readonly #watched = new Map<string, Watched>()
  /** The volumes whose head has changed since the last pass. */
  readonly #changed = new Set<string>()
  #needsScan = true
  #timer: Timer | undefined
  #pass: Promise<void> | undefined
  #isStopped = false

  constructor(env: Env, deps: Pick<ControlDeps, 'machine' | 'replicator'>) {
    this.#env = env
    this.#deps = deps
  }

  /** For a new leader, because an installed image changes heads without an entry. */
  rescan(): void {
    this.#needsScan = true
    this.#schedule()
  }

  applied(results: readonly AppliedReply[]): void {
    // A witness has no replies, and no state to read.
    if (results.length === 0) return
    for (const { reply } of results) {
      if (!reply.ok || reply.kind !== 'committed') continue
      for (const { bucket, key } of reply.objects) {
        if (bucket !== volumesBucket) continue
        const name = key.slice(0, key.indexOf('/'))
        if (key === volumeKeys.head(name)) this.#changed.add(name)
      }
    }
    this.#schedule()
  }

  /** Without `rights`, the reader may see everything. */
  findings(rights: Rights | undefined): ReturnType<typeof stallFindings> {
    const maySee = (name: string): boolean =>
      rights?.allows(onObject('s3:GetObject', volumesBucket, volumeKeys.head(name))) ?? true
    return stallFindings(this.#watched.values(), maySee)
  }

  /** The volumes that have a session on this machine. A session has the host name, which is a machine's usual name. */
  attachedTo(machine: string): string[] {
    return [...this.#watched.values()]
      .filter(({ attachment: { session, standby } }) =>
        [session, standby].some((one) => one?.machine.toLowerCase() === machine),
      )
      .map(({ name }) => name)
  }

  samples(): Sample[] {
    return [{ name: 'holdfast_volumes_stalled', value: [...this.#watched.values()].filter(isStalled).length }]
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#pass
  }

  #schedule(): void {
    if (this.#timer !== undefined || this.#isStopped) return
    // The first volume of a cluster is seen in its entry.
    this.#needsScan &&= this.#deps.machine.points.bucket(volumesBucket) !== undefined
    if (!this.#needsScan && this.#watched.size + this.#changed.size === 0) return
    this.#timer = this.#env.clock.after(passMs, () => {
      this.#pass = taskOf(this.#env, 'watch attached volumes')
        .run(() => this.#look())
        // The task has recorded the error, and the next pass tries again.
        .catch(() => undefined)
        .then(() => {
          this.#timer = undefined
          this.#schedule()
        })
    })
  }

  async #look(): Promise<void> {
    const { machine, replicator } = this.#deps
    const bucket = machine.points.bucket(volumesBucket)?.number ?? 0
    if (this.#needsScan) {
      this.#needsScan = false
      await this.#scan(bucket).catch((error: unknown) => {
        this.#needsScan = true
        throw error
      })
    }
    // Passes are counted instead of time, so neither a wrong clock nor a pause of this process counts as silence.
    const elapsedMs = replicator.status().leader === undefined ? 0 : passMs
    const restoredIndex = (await machine.queries.record(restoreKey, restoreRecord))?.sourceIndex ?? 0
    for (const [at, name] of [...new Set([...this.#watched.keys(), ...this.#changed])].entries()) {
      if (at % volumesPerTurn === volumesPerTurn - 1) await this.#turn()
      if (this.#isStopped) return
      this.#changed.delete(name)
      const now = await this.#sight(bucket, name, restoredIndex).catch((error: unknown) => {
        this.#changed.add(name)
        throw error
      })
      if (now === undefined) this.#watched.delete(name)
      else this.#watched.set(name, afterSighting(this.#watched.get(name), now, elapsedMs))
    }
  }

  /** One seek for each volume, and one for all its snapshots. */
  async #scan(bucket: number): Promise<void> {
    for (let from: Uint8Array = emptyBytes; !this.#isStopped;) {
      const [next] = await this.#deps.machine.queries.objects(bucket, emptyBytes, from, 1)
      if (next === undefined) return
      const [, name = '', separator] = /^([^/@]*)([/@]?)/.exec(next.key) ?? []
      if (separator === '/') this.#changed.add(name)
      from = utf8(name + String.fromCodePoint((separator?.codePointAt(0) ?? -1) + 1))
    }
  }

  /** Undefined unless the volume is attached. */
  async #sight(bucket: number, name: string, restoredIndex: number): Promise<Sighting | undefined> {
    const { queries } = this.#deps.machine
    if (name.includes('@')) return undefined
    const head = await queries.object(bucket, volumeKeys.head(name))
    const fence = await queries.object(bucket, volumeKeys.fence(name))
    try {
      checkNewVolumeName(name)
      const { state, attachment } = parseHead(name, textOf(head))
      if (state !== 'ready' || attachment === null || fence === undefined) return undefined
      const predatesRestore = fence.version <= restoredIndex
      return { name, attachment, fence: parseFence(name, textOf(fence)), predatesRestore }
    } catch (error) {
      // It was removed, or `volume ls` shows it as unreadable.
      if (isStoreError(error)) return undefined
      throw error
    }
  }

  #turn(): Promise<void> {
    const { clock } = this.#env
    return new Promise((resolve) => (clock.turn === undefined ? resolve() : clock.turn(resolve)))
  }
}
